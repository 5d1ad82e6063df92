// Show the commit in force, a refused one, and what the last commits have done.

import { Message, Remedy, guestLink, html, moreText } from "./elements.js";
import { Folded } from "./folded.js";
import { ago, duration, t, time } from "./format.js";
import { shownName } from "./names.js";
import { ask, state } from "./state.js";
import { Component } from "./vendor/preact.js";

const JOURNAL_MS = 60_000;

// People write the subject and the author, so a backtick in them marks no command.
function commitText({ id, subject, author, at }) {
  return html`<code>${id}</code> <b><bdi>${subject}</bdi></b>${" "}
    <span class="minor" title=${time(at)}>${t("by {name}", { name: author })}, ${ago(at)}</span>`;
}

export function InForce({ site: { commit, refused, has_manifests: hasManifests } }) {
  if (!commit && !refused) return null;
  return html`<ul class="card rows in-force ${refused ? "warn" : ""}" aria-label=${t("Manifests")}>
    ${commit && html`<li>
      <div><p><span class="badge dim">${t("In force")}</span> ${commitText(commit)}</p></div>
      ${state.route.view !== "commits" && html`<a href="#/commits">${t("Last commits")}</a>`}
    </li>`}
    ${refused && refusedRow(refused, hasManifests)}
  </ul>`;
}

function refusedRow({ commit, errors }, hasManifests) {
  return html`<li><div>
    <p><span class="badge bad">${t("Refused")}</span> ${commit ? commitText(commit) : html`<b>${t("The newest manifests")}</b>`}</p>
    ${errors.rows.map(errorLine)}
    <p class="minor">
      ${errors.total > errors.rows.length && `${t("{count} more error.|{count} more errors.", { count: errors.total - errors.rows.length })} `}
      ${hasManifests ? t("The last valid manifests stay in force.") : t("No manifests are in force.")}
    </p>
  </div></li>`;
}

function errorLine({ place, message, remedy }) {
  return html`<p>${place && html`<code>${place}</code> `}<${Message} text=${message} /></p>
    ${remedy && html`<p class="minor"><${Message} text=${remedy} /></p>`}`;
}

// The reports come from the journal, so they are read once for each click.
export class Commits extends Component {
  read = async () => {
    this.setState({ isReading: true });
    const answer = await ask("reports", { waitMs: JOURNAL_MS }).catch(() => ({ reports: [], problem: t("qlop does not answer") }));
    this.setState({ answer, isReading: false });
  };

  componentDidMount() {
    this.read();
  }

  render(_, { answer, isReading }) {
    return html`
      <div class="title">
        <h1>${t("Last commits")}</h1>
        <span class="name">
          ${answer?.read_at && html`<span class="minor">${t("Last checked {time}", { time: time(answer.read_at) })}</span>`}
          <button onClick=${() => isReading || this.read()}>${t("Read again")}</button>
        </span>
      </div>
      <${InForce} site=${state.site} />
      ${answer?.reports.length ? answer.reports.map(report) : html`<p class="card empty" role="status">${whyEmpty(answer)}</p>`}
    `;
  }
}

function whyEmpty(answer) {
  if (!answer) return t("Reading the journal…");
  if (answer.problem) return html`<${Message} text=${answer.problem} />`;
  return state.site.only_watches ? t("qlop only watches") : t("qlop has read no manifests from git.");
}

function report({ commit, edits, summary, outcomes, guests }) {
  return html`<ul key=${commit.id} class="card rows report" aria-label=${commit.id}>
    <li><div><p>${commitText(commit)}</p><p><${Message} text=${summary} /></p></div></li>
    ${edits.map((edit) => html`<li><div><p>${commitText(edit.commit)}</p><p class="minor">${edit.services}</p></div></li>`)}
    <${Folded} list=${outcomes} row=${outcomeRow} onPhone=${5} />
    <${Folded} list=${guests} row=${guestRow} shown=${5} />
  </ul>`;
}

const linkTo = (name) => html`<a href=${guestLink(name)}>${shownName(name)}</a>`;

function outcomeRow({ outcome, guests, keys, message, remedy }) {
  const [tone, word] = {
    now: ["change", t("Takes effect")],
    "waits-for-person": ["warn", t("Waits for a person")],
    "waits-for-boot": ["warn", t("Waits for a boot")],
    "new-guest-only": ["warn", t("Only for a new guest")],
    "no-effect": ["warn", t("No effect")],
  }[outcome];
  return html`<li><div>
    <p class="chips"><span class="badge ${tone}">${word}</span>${keys.map((key) => html`<code>${key}</code>`)}</p>
    <p class="name">${guests.rows.map(linkTo)}${guests.total > guests.rows.length && moreText(guests)}</p>
    ${message && html`<p class="minor"><${Message} text=${message} /></p>`}
    <${Remedy} text=${remedy} />
  </div></li>`;
}

function guestRow({ name, downtime_s: seconds, problem }) {
  return html`<li><div>
    <p>${linkTo(name)} ${seconds > 0 && t("was down for {time}", { time: duration(seconds) })}</p>
    ${problem && html`<p class="minor"><${Message} text=${problem} /></p>`}
  </div></li>`;
}
