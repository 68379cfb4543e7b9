// A button that changes something, after a dialog that says what.

import { nodeTime, noteChange } from "../lib/api.js";
import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { Failure, Field } from "./basics.js";

/**
 * Calls `send` with the values of the form and a key, which stays the same until it has succeeded.
 * Returns the listener for the form, and how it is going.
 */
export function useSending(send) {
  const [state, setState] = useState({});
  const key = useRef();
  async function onSubmit(event) {
    event.preventDefault();
    if (state.isBusy) return;
    const values = Object.fromEntries(new FormData(event.target, event.submitter));
    setState({ isBusy: true });
    key.current ??= crypto.randomUUID();
    try {
      await send(values, key.current);
      key.current = undefined;
      setState({});
    } catch (error) {
      // A refusal has changed nothing, and the next request may be another one.
      if (error.status < 500) key.current = undefined;
      setState({ error });
    }
    noteChange();
  }
  return { ...state, onSubmit };
}

/**
 * Returns a function from the key of a request to its `unless_since`: `null` at first, and for a repetition the
 * time at which it was first sent. With that, a request whose answer was lost starts no tick twice.
 */
export function useFirstSent() {
  const sent = useRef({});
  return async (key) => {
    if (sent.current.key === key) return sent.current.at;
    sent.current = { key, at: await nodeTime() };
    return null;
  };
}

/**
 * Returns a handler that throws an error again, with labels of the form for the fields of the request.
 * The label of the longest path that a field begins with counts. Lines and columns are left out.
 */
export const withLabels = (labels) => (error) => {
  const paths = Object.keys(labels).sort((one, other) => other.length - one.length);
  error.errors &&= error.errors.map(({ field, message, problem }) => ({
    field: labels[paths.find((path) => field.startsWith(path))] ?? field,
    problem: message ?? problem,
  }));
  throw error;
};

/** `children` are texts and fields for the dialog. */
export function Action({ label, name, isSmall, ...rest }) {
  const [isOpen, setOpen] = useState(false);
  return html`<button type="button" class=${isSmall && "small"} aria-label=${name} onClick=${() => setOpen(true)}>
      ${label}
    </button>
    ${isOpen && html`<${Dialog} label=${label} onClose=${() => setOpen(false)} ...${rest} />`}`;
}

function Dialog({ title, label, confirm = label, send, isHarmful, hasReason = true, onClose, children }) {
  const dialog = useRef();
  useLayoutEffect(() => dialog.current.showModal(), []);
  const close = () => dialog.current?.close();
  const { onSubmit, isBusy, error } = useSending((values, key) => send(values, key).then(close));
  return html`<dialog ref=${dialog} aria-label=${title} onClose=${onClose}>
    <form onSubmit=${onSubmit}>
      <h2>${title}</h2>
      ${children}
      ${hasReason && html`<${Field} label="Reason" name="reason" hint="Optional, for the audit log." wide />`}
      <${Failure} error=${error} />
      <div class="actions">
        <button type="button" onClick=${close}>Back</button>
        <button class=${isHarmful ? "harmful" : "primary"} aria-disabled=${isBusy}>${confirm}</button>
      </div>
    </form>
  </dialog>`;
}
