// Give orders. Each one is confirmed in a dialog that says what will happen.

import { Lines, ListSection, Message, html } from "./elements.js";
import { t, time } from "./format.js";
import { Refusal, ask, refresh, state, update } from "./state.js";
import { Component, createRef } from "./vendor/preact.js";

const NOTICE_MS = 8000;
let noticeTimer;

// Return the label of an order's button, and the effect of the order.
function wordsFor(kind) {
  return {
    approve: [t("Approve"), t("qlop makes this change as soon as possible. The approval is valid for one attempt within 24 hours.")],
    restart: [t("Restart"), t("The guest is shut down and started again. Its users are disconnected meanwhile.")],
    suspend: [t("Suspend changes"), t("qlop does not change, start or heal this guest for the chosen time. The guest itself is not paused.")],
    drain: [t("Drain"), t("qlop moves the guests of this node to other nodes, and places no new guests on it.")],
    undrain: [t("End drain"), t("The guests return to this node.")],
    revoke: [t("End order"), t("The order ends now. An action that has started continues.")],
  }[kind];
}

export function OrderButton(order) {
  const [label] = wordsFor(order.kind);
  return state.caller.may_order && html`<button class=${order.kind === "approve" ? "primary" : ""} disabled=${state.isLost}
    aria-label="${label}: ${order.name ?? order.target}" onClick=${() => update({ order, notice: "" })}>${label}</button>`;
}

export function Approvals({ list }) {
  const row = (approval) => html`
    ${change(approval)}
    <${OrderButton} kind="approve" target=${approval.action} name=${approval.subject} approval=${approval} />
    ${!state.caller.may_order && html`<code>qlop approve ${approval.id}</code>`}
  `;
  return html`<${ListSection} title=${t("Waiting for approval")} list=${list} row=${row} tone="change" />`;
}

function change({ summary, impact, tone, reason, changes }) {
  return html`<div>
    <p><b lang="en">${summary}</b> <span class="badge ${tone}">${t("Impact:")} ${t(impact)}</span></p>
    <p class="minor"><${Message} text=${reason} /></p>
    <${Lines} of=${changes} />
  </div>`;
}

export function Orders({ list }) {
  const row = (order) => html`
    <div>
      <b lang="en" class=${order.kind === "break-glass" ? "text bad" : ""}>${order.text}</b>
      <p class="minor">${t("by {name}, until {time}", { name: order.by, time: time(order.until) })}${order.reason && ` · ${order.reason}`}</p>
    </div>
    <${OrderButton} kind="revoke" target=${order.id} name=${order.text} />
  `;
  return html`<${ListSection} title=${t("Orders in force")} list=${list} row=${row} />`;
}

export class OrderDialog extends Component {
  dialog = createRef();
  close = () => this.dialog.current?.close();

  componentDidMount() {
    this.dialog.current.showModal();
  }

  submit = async (event) => {
    event.preventDefault();
    const { kind, target, vmid = "" } = this.props.order;
    const body = { kind, target, vmid: String(vmid), ...Object.fromEntries(new FormData(event.target)) };
    this.setState({ isSent: true, error: "" });
    try {
      await ask("orders", { body });
    } catch (error) {
      // Without an answer of qlop, the order may be stored. A second one could restart a guest twice.
      const isRefused = error instanceof Refusal && error.status < 500;
      const unknown = t("qlop has not answered. Check the orders in force before you try again.");
      return this.setState({ isSent: !isRefused, error: isRefused ? error.message : unknown });
    }
    this.close();
    update({ notice: t("The order is stored.") });
    clearTimeout(noticeTimer);
    noticeTimer = setTimeout(() => update({ notice: "" }), NOTICE_MS);
    refresh();
  };

  render({ order }, { isSent, error }) {
    const { kind, approval, name = order.target } = order;
    const [label, effect] = wordsFor(kind);
    const hours = (count) => html`<option value="${count}h">${t("{count} hour|{count} hours", { count })}</option>`;
    return html`<dialog ref=${this.dialog} class="card" aria-labelledby="order" onClose=${() => update({ order: null })}>
      <form onSubmit=${this.submit}>
        <h2 id="order">${label}: ${name}</h2>
        ${approval && change(approval)}
        <p>${effect}</p>
        <label>${t("Reason")}<input name="reason" maxlength="200" autocomplete="off" required /></label>
        ${kind === "suspend" && html`<label>${t("Duration")}<select name="duration">${[1, 4, 8, 24, 72].map(hours)}</select></label>`}
        ${approval?.loses_data && html`<label>${t("Data may be lost. To confirm, type {name}", { name })}<input name="confirmation" autocomplete="off" required /></label>`}
        <p class="minor">${t("The order is recorded under the name {name}.", { name: state.caller.name })}</p>
        ${error && html`<p role="alert" class="text bad"><${Message} text=${error} /></p>`}
        <div class="buttons">
          <button type="button" onClick=${this.close}>${t("Cancel")}</button>
          <button class="primary" disabled=${isSent}>${label}</button>
        </div>
      </form>
    </dialog>`;
  }
}
