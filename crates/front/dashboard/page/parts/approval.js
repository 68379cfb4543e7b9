// The buttons for a task that waits for a person.

import { post } from "../lib/api.js";
import { printable } from "../lib/format.js";
import { mayChange } from "../lib/login.js";
import { html } from "../vendor/preact.js";
import { Action } from "./action.js";
import { Field } from "./basics.js";

export function Decision({ run, owner, task, question, may_approve = mayChange(owner) }) {
  if (!may_approve) return null;
  const asked = question && html`<p>${printable(question)}</p>`;
  const approve = (values) => post(["runs", run, "approve"], { ...values, task });
  const reject = ({ reason }) => post(["runs", run, "cancel"], { reason: `rejected: ${reason}`, select: task });
  return html`<div class="actions">
    <${Action} label="Approve" name=${`Approve ${task}`} title=${`Let ${task} start?`} send=${approve}>${asked}<//>
    <${Action} label="Reject" name=${`Reject ${task}`} title=${`Reject ${task}?`} send=${reject} isHarmful hasReason=${false}>
      ${asked}<${Field} label="Reason" name="reason" hint="The task is canceled, and shows this." required wide />
    <//>
  </div>`;
}
