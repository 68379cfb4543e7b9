// Finds runs, jobs and nodes by a part of their name, from any screen and without a mouse.

import { get } from "../lib/api.js";
import { occasion } from "../lib/format.js";
import { useLive, useSettled } from "../lib/live.js";
import { link } from "../lib/route.js";
import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { Failure } from "./basics.js";
import { RunState, titleOf } from "./run-table.js";

function entriesOf({ jobs, runs, nodes }, text) {
  const entry = (kind, id, shown = id) => ({ kind, href: link([`${kind}s`, id]), shown });
  const run = (one) =>
    entry("run", one.run, html`<b>${one.run}</b> ${titleOf(one)} ${occasion(one)} <${RunState} run=${one} />`);
  const numbered = String(runs[0]?.run) === text ? 1 : 0;
  return [
    ...runs.slice(0, numbered).map(run),
    ...jobs.map((name) => entry("job", name)),
    ...runs.slice(numbered).map(run),
    ...nodes.map((name) => entry("node", name)),
  ];
}

function Dialog({ onClose }) {
  const [dialog, [typed, setTyped], [isEntered, setEntered]] = [useRef(), useState(""), useState(false)];
  useLayoutEffect(() => dialog.current.showModal(), []);
  const text = useSettled(typed.trim());
  const { data, error } = useLive(async () => (text ? entriesOf(await get(["search"], { text }), text) : []), [text], {
    isFinal: () => true,
  });
  const links = () => [...dialog.current.querySelectorAll("a")];
  // Enter may come before the answer to what was typed.
  useLayoutEffect(() => {
    if (!isEntered || !data || text !== typed.trim()) return;
    setEntered(false);
    links()[0]?.click();
  }, [isEntered, data]);
  const onKeyDown = (event) => {
    const [step, all] = [{ ArrowDown: 1, ArrowUp: -1 }[event.key], [dialog.current.querySelector("input"), ...links()]];
    if (event.key === "Enter" && event.target === all[0]) setEntered(true);
    if (!step) return;
    event.preventDefault();
    all.at((all.indexOf(event.target) + step) % all.length).focus();
  };
  const onClick = ({ target }) => (target === dialog.current || target.closest("a")) && dialog.current.close();
  return html`<dialog class="search" ref=${dialog} aria-label="Search" onClose=${onClose} onKeyDown=${onKeyDown} onClick=${onClick}>
    <input aria-label="A part of a name" placeholder="A run, a job or a node" autocomplete="off" spellcheck=${false}
      onInput=${({ target }) => setTyped(target.value)} />
    <${Failure} error=${error} />
    <ul class="plain">${data?.map(({ kind, href, shown }) => html`<li><a href=${href}><small>${kind}</small><span>${shown}</span></a></li>`)}</ul>
    <p class="muted" role="status">${text && data?.length === 0 ? "Nothing has this in its name." : "Arrows choose, and Enter opens."}</p>
  </dialog>`;
}

export function Search() {
  const [isOpen, setOpen] = useState(false);
  useLayoutEffect(() => {
    const listen = (event) => {
      const isTyping = event.target.closest("input, textarea, select");
      const isAsked = event.ctrlKey || event.metaKey ? event.key === "k" : event.key === "/" && !isTyping;
      if (!isAsked || document.querySelector("dialog[open]")) return;
      event.preventDefault();
      setOpen(true);
    };
    addEventListener("keydown", listen);
    return () => removeEventListener("keydown", listen);
  }, []);
  return html`<button type="button" class="find" aria-keyshortcuts="/ Control+K" onClick=${() => setOpen(true)}>Find</button>
    ${isOpen && html`<${Dialog} onClose=${() => setOpen(false)} />`}`;
}
