// Show in the dialogs Drain and End drain which guests would move, and how.

import { Lines, Message, html } from "./elements.js";
import { t } from "./format.js";
import { Refusal, ask } from "./state.js";
import { Component } from "./vendor/preact.js";

const PREVIEW_MS = 100_000; // The daemon asks PVE about each guest, in up to four cycles.

export class DrainPreview extends Component {
  async componentDidMount() {
    const { kind, target } = this.props;
    try {
      this.setState({ lines: (await ask("drain", { body: { kind, target }, waitMs: PREVIEW_MS })).lines });
    } catch (error) {
      this.setState({ problem: error instanceof Refusal ? error.message : t("qlop does not answer") });
    }
  }

  render(_, { lines, problem }) {
    if (problem) return html`<p role="status" class="text warn">${t("qlop can't tell which guests would move:")} <${Message} text=${problem} /></p>`;
    return html`<div role="status">${lines ? html`<${Lines} of=${lines} />` : html`<p class="minor">${t("Checking where the guests can go…")}</p>`}</div>`;
  }
}
