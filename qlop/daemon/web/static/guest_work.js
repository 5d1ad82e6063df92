// Take a snapshot for some time, decide about its end, or reset a VM. The dialog shows the result.

import { Message, Remedy, Section, html } from "./elements.js";
import { t } from "./format.js";
import { shownName } from "./names.js";
import { Refusal, announce, ask, state, update } from "./state.js";
import { Component, createRef } from "./vendor/preact.js";

const ASK_AGAIN_MS = 1000;

// Return the label of a button, and its effect.
function wordsFor(step) {
  return {
    take: [t("Snapshot"), t("qlop takes a snapshot of the disks. If the guest is down or fails a health check at the end, qlop keeps the snapshot and asks you.")],
    extend: [t("Extend"), t("The snapshot is kept longer. It grows with each write of the guest.")],
    delete: [t("Delete snapshot"), t("The guest keeps its present data. You can no longer go back to this snapshot.")],
    keep: [t("Keep snapshot"), t("The snapshot stays until you delete it in PVE. qlop does not ask again.")],
    reset: [t("Reset"), t("The VM boots again at once, as after a power cut. Data that it has not written yet is lost, and files can be damaged. Look at its console first: perhaps only its guest agent has stopped.")],
  }[step];
}

function title(step, { name, snapshot }) {
  return `${wordsFor(step)[0]}: ${[shownName(name), snapshot].filter(Boolean).join(", ")}`;
}

export function WorkButton({ step, target }) {
  const open = () => update({ order: { dialog: WorkDialog, step, target }, notice: "" });
  return target && state.caller.may_order && html`<button disabled=${state.isLost} aria-label=${title(step, target)} onClick=${open}>${wordsFor(step)[0]}</button>`;
}

export function SnapshotButtons({ target }) {
  return target && html`<span class="buttons">
    ${["delete", "extend", "keep"].map((step) => html`<${WorkButton} step=${step} target=${target} />`)}
  </span>`;
}

export function TimedSnapshots({ rows }) {
  const row = ({ message, remedy, needs_person: needsPerson, target }) => html`<li>
    <div><p class=${needsPerson ? "text warn" : ""}><${Message} text=${message} /></p><${Remedy} text=${remedy} /></div>
    <${SnapshotButtons} target=${target} />
  </li>`;
  return rows.length > 0 && html`<${Section} title=${t("Kept for an update")}><ul class="card rows">${rows.map(row)}</ul><//>`;
}

function hours(count) {
  return html`<option value="${count}h">${t("{count} hour|{count} hours", { count })}</option>`;
}

function spanChoice(label) {
  const days = (count) => html`<option value="${count}d" defaultSelected=${count === 3}>${t("{count} days", { count })}</option>`;
  return html`<label>${label}<select name="span">${[4, 24].map(hours)}${[2, 3, 7, 14, 30].map(days)}</select></label>`;
}

function questions(step) {
  return html`
    <p class=${step === "reset" ? "text warn" : ""}>${wordsFor(step)[1]}</p>
    <label>${step === "reset" ? t("Reason") : t("Reason (optional)")}<input name="reason" maxlength="200" autocomplete="off" required=${step === "reset"} /></label>
    ${step === "extend" && spanChoice(t("Longer by"))}
    ${step === "take" && html`
      ${spanChoice(t("Keep it for"))}
      <label>${t("At the end")}<select name="at_end"><option value="delete">${t("Delete the snapshot")}</option><option value="ask">${t("Ask me")}</option></select></label>
      <label>${t("Suspend changes")}<select name="suspend"><option value="">${t("Do not suspend")}</option>${[1, 4, 8, 24, 72].map(hours)}</select></label>
      <p class="minor">${t("qlop does not change, start or heal this guest for the chosen time. The guest itself is not paused. Its backups go on while it runs. qlop makes its own once a day at most.")}</p>
    `}
    <p class="minor">${t("The order is recorded under the name {name}.", { name: state.caller.name })}</p>
  `;
}

function result({ stage, message, remedy }) {
  const [tone, word] = { done: ["good", t("Done")], failed: ["bad", t("Not done")] }[stage] ?? ["warn", t("Not done yet. Please wait.")];
  return html`<div role="status">
    <p class="text ${tone}"><b>${word}</b></p>
    ${message && html`<p><${Message} text=${message} /></p>`}
    <${Remedy} text=${remedy} />
  </div>`;
}

class WorkDialog extends Component {
  dialog = createRef();
  close = () => this.dialog.current?.close();

  componentDidMount() {
    this.dialog.current.showModal();
  }

  submit = async (event) => {
    event.preventDefault();
    const { step, target } = this.props.order;
    const body = { step, ...target, ...Object.fromEntries(new FormData(event.target)) };
    this.setState({ isSent: true, error: "" });
    let answer;
    try {
      answer = await ask(step === "reset" ? "reset" : "snapshot", { body });
    } catch (error) {
      // Without an answer of qlop, the order may be stored.
      const isRefused = error instanceof Refusal && error.status < 500;
      const unknown = t("qlop has not answered. Check the orders in force before you try again.");
      return this.setState({ isSent: !isRefused, error: isRefused ? error.message : unknown });
    }
    if (step === "take" || step === "reset") return this.follow(answer.orders[0].id);
    this.close();
    announce(t("The order is stored."));
  };

  async follow(order) {
    while (this.dialog.current?.open) {
      const progress = await ask(`progress?${new URLSearchParams({ order })}`).catch(() => ({ message: t("qlop does not answer") }));
      this.setState({ progress });
      if (["done", "failed"].includes(progress.stage)) return;
      await new Promise((resolve) => setTimeout(resolve, ASK_AGAIN_MS));
    }
  }

  render({ order: { step, target } }, { isSent, error, progress }) {
    return html`<dialog ref=${this.dialog} class="card" aria-labelledby="order" onClose=${() => update({ order: null })}>
      <form onSubmit=${this.submit}>
        <h2 id="order">${title(step, target)}</h2>
        ${progress ? result(progress) : questions(step)}
        ${error && html`<p role="alert" class="text bad"><${Message} text=${error} /></p>`}
        <div class="buttons">
          <button type="button" onClick=${this.close}>${isSent ? t("Close") : t("Cancel")}</button>
          ${!progress && html`<button class="primary" disabled=${isSent}>${wordsFor(step)[0]}</button>`}
        </div>
      </form>
    </dialog>`;
  }
}
