// Find the applications of a guest: show its addresses, probe them, and write the proposed checks.

import { Message, Remedy, Spans, html } from "./elements.js";
import { t } from "./format.js";
import { Refusal, ask, state, update } from "./state.js";
import { Component, createRef } from "./vendor/preact.js";

const ANSWER_MS = 300000;

export function DiscoverButton({ guest }) {
  const open = () => update({ order: { dialog: DiscoverDialog, guest }, notice: "" });
  return guest.node && guest.vmid && state.caller.may_order && html`<button disabled=${state.isLost} onClick=${open}>${t("Find applications")}</button>`;
}

// Return the request after an answer, with the label of its button. Nothing if the work has ended.
function nextStep({ step, run }, answer) {
  if (step === "list" && answer.has_targets) return { label: t("Connect"), request: { step: "probe", run: answer.run } };
  if (step !== "probe" || !answer.proposals.length) return null;
  return { label: t("Write the checks"), request: { step: "write", run, names: answer.proposals.map(({ name }) => name) } };
}

class DiscoverDialog extends Component {
  dialog = createRef();
  close = () => this.dialog.current?.close();

  componentDidMount() {
    this.dialog.current.showModal();
    this.list();
  }

  list(address = "") {
    return this.send({ step: "list", names: [String(this.props.order.guest.vmid)], address, revises: true });
  }

  async send(request) {
    this.setState({ isSent: true, error: "", remedy: "" });
    try {
      const { document: answer, lines } = await ask("discover?as=lines", { body: request, waitMs: ANSWER_MS });
      if (answer.error) return this.setState({ isSent: false, error: answer.error, remedy: answer.remedy, next: null });
      const needsAddress = answer.skipped?.some(({ takes_address: takesAddress }) => takesAddress) && !answer.has_targets;
      const hasTitles = answer.proposals?.some(({ titles }) => titles.length > 0);
      const hasFoundNothing = answer.proposals?.length === 0;
      this.setState({ isSent: false, lines, needsAddress, hasTitles, hasFoundNothing, next: nextStep(request, answer) });
      if (answer.unwritten?.length) this.setState({ error: answer.refusal, remedy: `qlop discover ${answer.unwritten[0].service}` });
    } catch (error) {
      this.setState({ isSent: false, error: error instanceof Refusal ? error.message : t("qlop does not answer") });
    }
  }

  submit = (event) => {
    event.preventDefault();
    const form = new FormData(event.target);
    return this.state.next ? this.send({ ...this.state.next.request, titles: form.has("titles") }) : this.list(form.get("address").trim());
  };

  render({ order: { guest } }, { isSent, lines = [], next, needsAddress, hasTitles, hasFoundNothing, error, remedy }) {
    const label = next?.label ?? (needsAddress && t("Use this address"));
    return html`<dialog ref=${this.dialog} class="card" aria-labelledby="order" onClose=${() => update({ order: null })}>
      <form onSubmit=${this.submit}>
        <h2 id="order">${t("Find applications")}: ${guest.label}</h2>
        <div role="status">
          ${lines.map((spans) => html`<p><${Spans} of=${spans} /></p>`)}
          ${hasFoundNothing && html`<p>${t("Only an application that answers now gets a check. If one is down, start it and search again.")}</p>`}
          ${isSent && html`<p class="minor">${t("Not done yet. Please wait.")}</p>`}
        </div>
        ${needsAddress && html`<label>${t("Address of the VM")}<input name="address" maxlength="50" autocomplete="off" required /></label>`}
        ${hasTitles && html`<label class="check"><input name="titles" type="checkbox" />${t("Require these titles")}</label>`}
        ${error && html`<p role="alert" class="text bad"><${Message} text=${error} /></p><${Remedy} text=${remedy} />`}
        <div class="buttons">
          <button type="button" onClick=${this.close}>${label ? t("Cancel") : t("Close")}</button>
          ${label && html`<button class="primary" disabled=${isSent}>${label}</button>`}
        </div>
      </form>
    </dialog>`;
  }
}
