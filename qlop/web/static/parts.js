// Show the four parts of `qlop status`: what needs a person, what waits, what was done, and whether data is safe.

import { Icon, Message, Remedy, guestLink, html, moreText } from "./elements.js";
import { number, t } from "./format.js";
import { shownName } from "./names.js";
import { OrderButton, approvalRow } from "./orders.js";
import { KeepButton } from "./patch.js";
import { filter, isCurrent, state } from "./state.js";

const SHOW_ALL = "qlop status --all";
const DONE_SHOWN = 3;

export function OpenParts({ approvals, needs_you: needsYou, waits, isCalm }) {
  return html`<div class="card parts">
    <${Part} title=${t("Needs you")} count=${needsYou.count} tone="warn" none=${isCalm ? t("Nothing needs you.") : t("Nothing else needs you.")}>
      ${approvals.rows.map((approval) => html`<li key=${approval.id} class="approval">
        ${names({ rows: [[approval.subject, approval.is_guest]], total: 1 })} ${approvalRow(approval)}
      </li>`)}
      ${more(approvals, SHOW_ALL)} ${rows(needsYou, { isUrgent: isCurrent() })}
    <//>
    <${Part} title=${t("Waits")} count=${waits.count} none=${t("Nothing waits.")}>${rows(waits)}<//>
  </div>`;
}

// These parts ask nothing of a person, so the nodes come before them.
export function ReportParts({ done, safe, risks, losses, accepted }) {
  const since = state.route.query.get("since") ?? "";
  return html`<div class="card parts">
    <${Part} title=${t("Safe?")}>
      <li><div>
        ${safe.map(safety)}
        ${risks.total > 0 && html`<details><summary>${t("Reasons, and what to do")}</summary><ul class="rows">${rows(risks, { isUrgent: true })}</ul></details>`}
        ${losses.total > 0 && html`<details><summary>${t("What guests lose if their node dies")}</summary><ul class="rows">${rows(losses)}</ul></details>`}
        ${accepted.total > 0 && html`<details><summary>${t("Accepted risks")}</summary><ul class="rows">${rows(accepted)}</ul></details>`}
      </div></li>
    <//>
    <${Part} title=${t("Done")} count=${done?.count ?? 0} none=${(done || state.site.only_watches) && t("qlop has changed nothing.")} choice=${periods(since)}>
      ${done && doneRows(done, `${SHOW_ALL}${since && ` --since ${since}`}`)}
    <//>
  </div>`;
}

function doneRows(done, command) {
  const newest = done.rows.slice(0, DONE_SHOWN);
  const earlier = { rows: done.rows.slice(DONE_SHOWN), total: done.total - newest.length };
  return html`
    ${rows({ rows: newest, total: newest.length })}
    ${earlier.total > 0 && html`<li key="earlier"><div>
      <details><summary>${t("Earlier changes")}</summary><ul class="rows">${rows(earlier, { command })}</ul></details>
    </div></li>`}
  `;
}

// An empty part says "nothing" only if qlop knows that.
function Part({ title, count, tone = "", none, choice, children }) {
  return html`<section aria-label=${title} class=${count > 0 ? tone : ""}>
    <div class="head"><h2>${title} ${count > 0 && html`<span class="count">${number(count)}</span>`}</h2>${choice}</div>
    <ul class="rows">${count === 0 ? html`<li class="none">${(isCurrent() && none) || t("Not read")}</li>` : children}</ul>
  </section>`;
}

function periods(since) {
  const days = (count) => t("{count} days", { count });
  const choices = [["", t("{count} hour|{count} hours", { count: 24 })], ["3d", days(3)], ["7d", days(7)]];
  return html`<select aria-label=${t("Period")} value=${since} onChange=${(event) => filter({ since: event.target.value })}>
    ${choices.map(([value, label]) => html`<option value=${value}>${label}</option>`)}
  </select>`;
}

function more(list, command) {
  return list.total > list.rows.length && html`<li key="more" class="minor"><span>${moreText(list)}: <code>${command}</code></span></li>`;
}

function rows(list, { command = SHOW_ALL, isUrgent = false } = {}) {
  return html`
    ${list.rows.map((row, index) => html`<li key=${row.notes.find((one) => one.order)?.order ?? index}>
      ${row.names.total > 0 && names(row.names)}
      <div>${row.notes.map((one) => note(one, row.names.rows[0]?.[0], isUrgent))}</div>
    </li>`)}
    ${more(list, command)}
  `;
}

function names(list) {
  const name = ([text, isGuest], index) => html`${index > 0 && ", "}${isGuest ? html`<a href=${guestLink(text)}>${shownName(text)}</a>` : shownName(text)}`;
  return html`<p class="names">${list.rows.map(name)}${list.total > list.rows.length && html` <span class="minor">${moreText(list)}</span>`}</p>`;
}

// The messages are English. In another language, their topic comes first.
function topicOf(topic) {
  const word = {
    fuse: t("Fuse"),
    survive: t("If its node dies"),
    spare: t("No room for a failure"),
    unreadable: t("Could not be read"),
    error: t("Error"),
    warning: t("Warning"),
    backup: t("Backup"),
    space: t("Disk space"),
    dump: t("Database dumps"),
    health: t("Health"),
    drift: t("Differs"),
    drain: t("In maintenance"),
    order: t("Order"),
    changing: t("Changing"),
    backups: t("Backups"),
    restore: t("Restore tests"),
    loss: t("If a node fails"),
    failure: t("If a node fails"),
  }[topic];
  return word && state.language !== "en" && html`<span class="minor">${word}: </span>`;
}

export function note({ topic, hold, message, remedy, order, risk, subjects, changed = [] }, name = "", isUrgent = false) {
  const hasButton = order && state.caller.may_order;
  const advice = (text, index) => html`<${Remedy} text=${text} isMinor=${!isUrgent || index > 0} />`;
  return html`<div class="note ${topic === "done" ? "brief" : ""}">
    <div>
      <p>${hold && state.language !== "en" ? `${t(hold)}. ` : topicOf(topic)}<${Message} text=${message} /></p>
      ${!hasButton && remedy.map(advice)}
    </div>
    ${order && html`<${OrderButton} kind="revoke" target=${order} name=${`${shownName(name)} ${message}`.trim()} />`}
    ${changed.map((guest) => html`<${KeepButton} name=${guest} isNamed=${changed.length > 1} />`)}
    ${risk && html`<${OrderButton} kind="accept" target=${subjects[0]} risk=${risk} subjects=${subjects} name=${message} />`}
  </div>`;
}

function safety({ topic, text, tone }) {
  const icon = !isCurrent() ? "unknown" : ["good", "warn", "bad"].includes(tone) ? tone : "dim";
  return html`<p class="safety ${icon}"><${Icon} name=${icon} /><span>${topicOf(topic)}<${Message} text=${text} /></span></p>`;
}
