// Offer the edit of a manifest that keeps the changes which people have made in PVE.

import { Message, Section, html } from "./elements.js";
import { t } from "./format.js";
import { ask } from "./state.js";
import { Component } from "./vendor/preact.js";

const ANSWER_MS = 60000; // The daemon reads all manifests for a patch.
const TONES = { "+": "text good", "-": "text bad", "@": "minor" };

export class Patch extends Component {
  async load(isUndone) {
    const query = new URLSearchParams({ name: this.props.name, ...(isUndone && { undone: 1 }) });
    this.setState({ isLoading: true, isCopied: false, patch: null });
    const patch = await ask(`patch?${query}`, { waitMs: ANSWER_MS }).catch(() => ({ problem: t("qlop does not answer") }));
    this.setState({ isLoading: false, patch });
  }

  async copy(diff) {
    await navigator.clipboard.writeText(diff);
    this.setState({ isCopied: true });
  }

  download(diff) {
    const href = URL.createObjectURL(new Blob([diff], { type: "text/x-diff" }));
    Object.assign(document.createElement("a"), { href, download: `${this.props.name}.patch` }).click();
    URL.revokeObjectURL(href);
  }

  // Browsers have no clipboard for a page without HTTPS. The text can still be selected.
  shown({ diff, summary, problem, notes = [], lines = [] }) {
    const row = (text) => html`<span class=${TONES[text[0]]}>${`${text}\n`}</span>`;
    return html`
      ${[problem, summary, ...notes].filter(Boolean).map((text) => html`<p><${Message} text=${text} /></p>`)}
      ${lines.length > 0 && html`<pre lang="en">${lines.join("\n")}</pre>`}
      ${diff && html`
        <pre lang="en">${diff.trimEnd().split(/\r?\n/).map(row)}</pre>
        <p class="buttons">
          ${navigator.clipboard && html`<button onClick=${() => this.copy(diff)}>${this.state.isCopied ? t("Copied") : t("Copy")}</button>`}
          <button onClick=${() => this.download(diff)}>${t("Download")}</button>
        </p>
        <p class="minor">${t("Apply the patch in your checkout with git apply. Then commit and push.")}</p>
      `}
    `;
  }

  render({ name, is_open: isOpen, is_undone: isUndone, may_read: mayRead }, { isLoading, patch }) {
    const button = (title, undone) => html`<button disabled=${isLoading} onClick=${() => this.load(undone)}>${title}</button>`;
    return html`<${Section} title=${t("Keep the changes from PVE")}>
      <div class="card patch">
        <p>${t("This command writes them into the manifest:")} <code>qlop import ${name}${isOpen ? "" : " --undone"}</code></p>
        ${mayRead && html`<p class="buttons">
          ${isOpen && button(t("Show the patch"), false)}
          ${isUndone && button(t("Show the patch for the undone change"), true)}
        </p>`}
        ${patch && this.shown(patch)}
      </div>
    <//>`;
  }
}
