// Show the whole cluster: what is down, what waits for a person, the guests and the nodes.

import { Badge, Chip, ListSection, Message, Meter, Reason, Remedy, Section, Spans, html, moreText } from "./elements.js";
import { number, size, t } from "./format.js";
import { GuestList, showGuests } from "./guest_list.js";
import { Approvals, OrderButton, Orders } from "./orders.js";
import { isCurrent } from "./state.js";
import { Summary } from "./summary.js";

export function Overview({ outages, totals, approvals, warnings, orders, nodes, storages, guests, dumps, gateways, unmanaged }) {
  const tone = outages.total ? "bad" : "warn";
  const notAdopted = totals.not_adopted > 0 && t("{count} guest is not adopted yet|{count} guests are not adopted yet", { count: totals.not_adopted });
  return html`
    <${Summary} outages=${outages} open=${warnings.total + approvals.total} />
    <dl class="totals">
      ${total(html`<button class="link" onClick=${() => showGuests({})}>${t("Guests up")}</button>`, totals.up, tone)} ${total(t("Nodes online"), totals.online, tone)}
      ${total(t("Match their manifests"), totals.converged, "warn", notAdopted)} ${total(t("Backed up"), totals.backed_up, "warn")}
    </dl>
    <${Approvals} list=${approvals} />
    <${ListSection} title=${t("Needs attention")} list=${warnings} row=${warningRow} tone="warn" />
    <${Orders} list=${orders} />
    <${Section} title=${t("Nodes")} count=${nodes.length}>
      <div class="grid ${nodes.length > 6 ? "dense" : ""}">${nodes.map(nodeCard)}</div>
    <//>
    ${storages.total > 0 && html`<${Section} title=${t("Storage")} count=${storages.total}>
      <div class="card grid dense storages">
        ${storages.rows.map((storage) => usedMeter(storage.name, storage.space))}
        ${storages.total > storages.rows.length && html`<p class="minor">${moreText(storages)}</p>`}
      </div>
    <//>`}
    <${ListSection} title=${t("VPN and WAF")} list=${gateways} row=${(spans) => html`<${Spans} of=${spans} />`} />
    <${ListSection} title=${t("Database dumps")} list=${dumps} row=${(spans) => html`<${Spans} of=${spans} />`} />
    <${GuestList} list=${guests} nodes=${nodes} />
    <${ListSection} title=${t("Not managed by qlop")} list=${unmanaged} row=${unmanagedRow} />
  `;
}

function total(label, [part, whole], toneIfLess, note) {
  const value = html`<b class=${part < whole ? `text ${toneIfLess}` : ""}>${number(part)}</b> ${t("of {count}", { count: whole })}`;
  return html`<div class="card">
    <dt>${label}</dt><dd>${isCurrent() && whole ? value : html`<b>–</b>`}</dd>${note && html`<dd class="minor">${note}</dd>`}
  </div>`;
}

function warningRow({ topic, names, hold, message, remedy }) {
  const topics = {
    fuse: t("Fuse"),
    survive: t("If its node dies"),
    spare: t("No room for a failure"),
    unreadable: t("Could not be read"),
    error: t("Error"),
    warning: t("Warning"),
    held: t("Held"),
    backup: t("Backup"),
    space: t("Disk space"),
    dump: t("Database dumps"),
  };
  return html`<div>
    <p><span class="badge ${["fuse", "error"].includes(topic) ? "bad" : "warn"}">${topics[topic]}</span> <b>${names}</b></p>
    <p><${Reason} hold=${hold} text=${message} /></p>
    <${Remedy} text=${remedy} />
  </div>`;
}

function usedMeter(label, space) {
  const [used, whole] = space ?? [0, 0];
  return html`<${Meter} label=${label} share=${whole ? used / whole : null} text="${size(used)} / ${size(whole)}" />`;
}

function nodeCard(node) {
  const { name, guests, drain } = node;
  return html`<article key=${name} class="card node ${isCurrent() ? node.state : ""}" aria-label=${name}>
    <div class="title"><h3>${name}</h3><${Badge} of=${node.state} /></div>
    <${Meter} label="CPU" share=${node.cpu} />
    ${usedMeter(t("Memory"), node.memory)}
    ${drain && isCurrent() && drainProgress(drain)}
    <div class="chips">${guests.rows.map(([guest, of]) => html`<${Chip} key=${guest} name=${guest} of=${of} />`)}</div>
    <div class="title">
      <button class="link" onClick=${() => showGuests({ node: name })}>${t("{count} guest|{count} guests", { count: guests.total })}</button>
      ${isCurrent() && !guests.rows.length && node.problems > 0 && html`<span class="badge warn">
        ${t("{count} problem|{count} problems", { count: node.problems })}
      </span>`}
      ${node.state !== "offline" && html`<${OrderButton} kind=${drain && drain.state !== "returning" ? "undrain" : "drain"} target=${name} />`}
    </div>
  </article>`;
}

function drainProgress({ state, cause, warning, moved, total, blocked }) {
  const [tone, word] = {
    draining: ["change", t("Draining")],
    blocked: ["warn", t("The drain is blocked")],
    drained: ["good", t("Drained")],
    returning: ["change", t("Guests are returning")],
    unknown: ["unknown", t("In maintenance")],
  }[state];
  return html`
    <p><span class="badge ${tone}">${word}</span> ${total > 0 && t("{moved} of {total} guests moved", { moved, total })}</p>
    ${(cause || warning) && html`<p class="minor"><${Message} text="${cause} ${warning}" /></p>`}
    ${blocked.rows.map((guest) => html`<p><b>${guest.name}:</b> <${Message} text="${guest.message} ${guest.remedy}" /></p>`)}
    ${blocked.total > blocked.rows.length && html`<p class="minor">${moreText(blocked)}: <code>qlop status</code></p>`}
  `;
}

function unmanagedRow(guest) {
  return html`<div><b>${guest.name}</b> <span class="minor">${guest.vmid} · ${guest.node}</span></div>
    <span class="minor"><${Message} text=${guest.why} /></span>`;
}
