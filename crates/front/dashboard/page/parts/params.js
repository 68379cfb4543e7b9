// Fields for the parameters of a job. Only what the user has changed is sent.

import { html } from "../vendor/preact.js";
import { Field } from "./basics.js";

const PREFIX = "param.";

/** What a browser makes of a text in a field. */
const asShown = (text) => text.replace(/\r\n?/g, "\n");

/** A value of several lines gets a `textarea`, since an `input` drops line breaks. */
export function ParamField({ name, value = "", ...rest }) {
  const field = { name: PREFIX + name, defaultValue: value };
  if (rest.choices || !/[\r\n]/.test(value)) return html`<${Field} label=${name} wide ...${field} ...${rest} />`;
  return html`<label class="field long">
    <span>${name}</span><textarea rows="3" spellcheck=${false} ...${field} />${rest.hint && html`<small>${rest.hint}</small>`}
  </label>`;
}

/** The parameters among the values of a form that differ from those that their fields began with. */
export function changedParams(values, before = {}) {
  const fields = Object.entries(values).filter(([name]) => name.startsWith(PREFIX));
  const params = fields.map(([name, value]) => [name.slice(PREFIX.length), value]);
  const shown = new Map(Object.entries(before).map(([name, value]) => [name, asShown(value)]));
  return Object.fromEntries(params.filter(([name, value]) => asShown(value) !== (shown.get(name) ?? "")));
}
