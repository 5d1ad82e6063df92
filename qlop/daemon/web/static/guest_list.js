// List the guests. The daemon searches and sorts them, and sends only the rows that are shown.

import { Badge, Icon, Meter, Reason, Section, guestLink, html, onlyProblems, searchField } from "./elements.js";
import { isPhone } from "./folded.js";
import { ago, size, t, time } from "./format.js";
import { filter, isCurrent, refresh, state } from "./state.js";

const GUESTS_ON_PHONE = 3;
const LONG_NAME = 20;
const END_OF_NAME = 6;

export function showGuests(chosen) {
  filter({ search: "", problems: 0, node: "", tag: "", ...chosen });
  const filters = document.querySelector(".filters");
  filters.focus({ preventScroll: true });
  filters.parentElement.scrollIntoView();
}

// On a phone, the list has only the most urgent guests, until a person searches or opens it.
export function GuestList({ list, nodes }) {
  const isChosen = ["search", "problems", "node", "tag", "sort", "first"].some((key) => state.route.query.has(key));
  const isFolded = isPhone() && !isChosen && list.total > GUESTS_ON_PHONE;
  const rows = isFolded ? list.rows.slice(0, GUESTS_ON_PHONE) : list.rows;
  return html`<${Section} title=${t("Guests")} count=${list.total}>
    <div class="card guests">
      ${filters(state.route.query, nodes, list.tags)}
      ${guestTable({ ...list, rows }, sortingHead)}
      ${isFolded && html`<div class="pages">
        <button class="link" onClick=${() => filter({ sort: "state" })}>${t("Show {count} more", { count: list.total - rows.length })}</button>
      </div>`}
      ${!isFolded && list.total > rows.length && pages(list)}
    </div>
  <//>`;
}

// The keys are the columns of `qlop guests --sort`.
const titles = () => ({
  name: t("Guest"), vmid: "VMID", state: t("State"), node: t("Node"), cpu: "CPU", memory: t("Memory"),
  fullest: t("Fullest disk"), address: t("Address"), tags: t("Tags"), backup: t("Last backup"),
});
const sorting = () => state.route.query.get("sort") ?? "state";

// The first click on a load shows the highest values.
function sortingHead([key, title]) {
  const [first, second] = ["cpu", "memory", "fullest"].includes(key) ? [`-${key}`, key] : [key, `-${key}`];
  const direction = new Map([[key, "ascending"], [`-${key}`, "descending"]]).get(sorting());
  return html`<th aria-sort=${direction}>
    <button onClick=${() => filter({ sort: sorting() === first ? second : first })}>${title}<${Icon} name=${direction ?? "ascending"} /></button>
  </th>`;
}

export function guestTable(list, head = ([, title]) => html`<th>${title}</th>`) {
  if (!list.total) return html`<p class="empty" role="status">${t("No guests found.")}</p>`;
  const shared = list.reasons.filter((reason) => whyText(reason) && list.rows.some(({ name }) => reason.names.includes(name)));
  return html`${shared.length > 0 && html`<ul class="reasons">
    ${shared.map((reason, index) => html`<li id="reason-${index + 1}" data-reason=${index + 1}>${whyText(reason)}</li>`)}
  </ul>`}<table>
    <thead><tr>${Object.entries(titles()).map(head)}<th class="unseen">${t("Details")}</th></tr></thead>
    <tbody>${list.rows.map((guest) => row(guest, shared.findIndex(({ names }) => names.includes(guest.name)) + 1))}</tbody>
  </table>`;
}

// A node or a tag from a bookmark stays in its list, although it may no longer exist.
function filters(query, nodes, tags) {
  const tag = query.get("tag")?.toLowerCase() ?? "";
  const node = query.get("node") ?? "";
  const options = (names) => [...new Set(names)].filter(Boolean).map((name) => html`<option key=${name} value=${name}>${name}</option>`);
  const offered = options([...tags, tag]);
  return html`<div class="filters" role="search" tabindex="-1" onKeyDown=${toFirstRow}>
    ${searchField(t("Name, VMID, address, tag or reason"))}
    <select aria-label=${t("Node")} value=${node} onChange=${(event) => filter({ node: event.target.value })}>
      <option value="">${t("All nodes")}</option>
      ${options([...nodes.map(({ name }) => name), node])}
    </select>
    ${offered.length > 0 && html`<select aria-label=${t("Tag")} value=${tag} onChange=${(event) => filter({ tag: event.target.value })}>
      <option value="">${t("All tags")}</option>
      ${offered}
    </select>`}
    <select class="sort" aria-label=${t("Sort by")} value=${sorting()} onChange=${(event) => filter({ sort: event.target.value })}>
      ${Object.entries(titles()).map(([key, title]) => html`
        <option value=${key}>${t("{title}, ascending", { title })}</option><option value="-${key}">${t("{title}, descending", { title })}</option>
      `)}
    </select>
    ${onlyProblems()}
  </div>`;
}

// Enter in the search field skips the filters and the titles of the columns.
async function toFirstRow(event) {
  if (event.key !== "Enter" || event.target.type !== "search") return;
  event.preventDefault();
  const card = event.currentTarget.parentElement;
  // The answer to the last letter may not have arrived yet.
  if (await refresh()) card.querySelector("tbody a")?.focus();
}

// `reason` is the number of the guest's reason above the table, 0 if it has none there.
function row(guest, reason) {
  return html`<tr key=${guest.name}>
    <th scope="row" data-reason=${reason || null}>${nameLink(guest, reason)}</th>
    <td class="vmid minor">${guest.vmid}</td>
    <td class="state"><${Badge} of=${guest.state} /></td>
    <td class="where" title=${guest.node}>${guest.node}</td>
    <td class="load" data-label="CPU">${!guest.is_off && html`<${Meter} share=${guest.cpu} />`}</td>
    <td class="load" data-label=${t("Memory")}>${!guest.is_off && html`<${Meter} share=${guest.memory} mayBeFull />`}</td>
    <td class="load fullest" data-label=${t("Fullest disk")}>${!guest.is_off && fullestDisk(guest)}${unmeasuredText(guest)}</td>
    <td class="addresses minor" data-label=${t("Address")} title=${guest.address?.address}>${guest.address ? addressText(guest.address) : !guest.is_address_known && t("Not read")}</td>
    <td class="tags" title=${guest.tags.join(", ")}>${guest.tags.map(tagLink)}</td>
    <td class="backup" data-label=${t("Backup")}>${guest.backup && backupAge(guest.backup)}</td>
    <td class="why">${!reason && whyText(guest)}</td>
  </tr>`;
}

// A name that is too long for its column loses its middle, because similar names differ at the end.
function nameLink({ name, label }, reason) {
  const parts = label.length > LONG_NAME ? [label.slice(0, -END_OF_NAME), label.slice(-END_OF_NAME)] : [label];
  return html`<a href=${guestLink(name)} title=${label} aria-label=${label} aria-describedby=${reason ? `reason-${reason}` : null}>
    ${parts.map((text) => html`<span>${text}</span>`)}
  </a>`;
}

function fullestDisk(guest) {
  const disk = guest.fullest;
  if (!disk) return html`<${Meter} />`;
  const [used, whole] = disk.space;
  const title = [`${disk.mountpoint}: ${size(used)} / ${size(whole)}`, unmeasuredWords(guest)].filter(Boolean).join(" · ");
  return html`<div title=${title}><${Meter} label=${disk.mountpoint} share=${disk.share} /></div>`;
}

const unmeasuredWords = ({ unmeasured }) => (unmeasured ? t("Not measured: {paths}", { paths: unmeasured }) : null);

export function unmeasuredText(guest) {
  return guest.unmeasured && html`<p class="minor unmeasured">${unmeasuredWords(guest)}</p>`;
}

// The keyboard has the list of tags above the table, so it need not pass each tag of each row.
function tagLink(tag) {
  const choose = () => {
    if (state.route.view === "overview") filter({ tag: tag.toLowerCase() });
    else location.hash = `#/?${new URLSearchParams({ tag })}`;
  };
  return html`<button type="button" class="tag" tabindex="-1" onClick=${choose}>${tag}</button>`;
}

function whyText({ has_manifest: hasManifest, is_released: isReleased, hold, why }) {
  const isUnmanaged = !hasManifest && !state.site.only_watches;
  const owner = isReleased ? t("Released from qlop") : isUnmanaged && t("Not managed by qlop");
  return (owner || why) && html`${owner}${owner && why && ": "}${why && html`<${Reason} hold=${hold} text=${why} />`}`;
}

// An address that may not be in use now is in parentheses.
export function addressText({ address, is_current: isFresh, more }) {
  const isInUse = isFresh && isCurrent();
  return html`<span title=${isInUse ? null : t("This address may not be in use now.")}>${isInUse ? address : `(${address})`}${more > 0 && ` +${more}`}</span>`;
}

export function backupAge({ at, is_read: isRead, alert, problem }) {
  const style = alert ? `badge ${alert}` : isRead && isCurrent() ? "" : "text dim";
  const mark = alert && html`<span role="img" aria-label=${t("backup problem")}><${Icon} name=${alert} /></span>`;
  const title = [at && time(at), problem].filter(Boolean).join(" · ");
  return html`<span class=${style} title=${title}>${mark}${at ? ago(at) : isRead ? t("None") : t("Not read")}</span>`;
}

export function pages({ first, step, rows, total }) {
  const last = first + rows.length;
  const turn = (event, to) => {
    const card = event.target.closest(".card");
    filter({ first: to });
    card.scrollIntoView();
  };
  return html`<div class="pages">
    <span class="minor" role="status">${t("{first}–{last} of {total}", { first: first + 1, last, total })}</span>
    <button disabled=${!first} onClick=${(event) => turn(event, first - step)}>${t("Previous")}</button>
    <button disabled=${last >= total} onClick=${(event) => turn(event, last)}>${t("Next")}</button>
  </div>`;
}
