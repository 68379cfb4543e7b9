// Submits a command or a job file, with its plan beside it. Nothing of a job is taken from the address.

import { post } from "../lib/api.js";
import { count } from "../lib/format.js";
import { useLive, useSettled } from "../lib/live.js";
import { go, link } from "../lib/route.js";
import { useSending } from "../parts/action.js";
import { Code, Empty, Failure, Field, Heading, Loaded, Section, State, Tabs, Time } from "../parts/basics.js";
import { html, useState } from "../vendor/preact.js";

const EXAMPLE = `name: nightly
schedule: {cron: "30 2 * * *", zone: Europe/Berlin}
tasks:
  - script: echo hello`;

/** The job file for the fields of a command. */
function fileOf({ script, name, array, cpus, gpus, memory, timeout, retries, image, cwd }) {
  const given = (fields) => Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
  const numeric = (text) => (/^[\d.]+$/.test(text) ? Number(text) : text);
  const task = given({ script, array, timeout, cwd, retries: numeric(retries), container: image && { image } });
  task.resources = given({ cpus: numeric(cpus), memory, counted: gpus && { gpu: numeric(gpus) } });
  return script?.trim() ? JSON.stringify({ ...given({ name }), tasks: [task] }) : "";
}

async function plan(file, isFile) {
  if (!file.trim()) return null;
  const [once, applied] = await Promise.allSettled([
    post(["plan"], file),
    isFile ? post(["jobs"], file, { query: { dry_run: true } }) : Promise.reject(),
  ]);
  const job = applied.value?.jobs[0];
  if (!job && once.reason) {
    // The places in a file that the user has never seen would only confuse.
    for (const fault of isFile ? [] : (once.reason.errors ?? [])) {
      Object.assign(fault, { field: fault.field.split(".").at(-1), problem: fault.message ?? fault.problem });
    }
    throw once.reason;
  }
  return { tasks: (once.value ?? job).tasks, job };
}

function place({ task, free, busy, nodes, unenforced }) {
  const [state, text] = free
    ? ["succeeded", `can run now on ${nodes.slice(0, free).join(", ")}`]
    : busy
      ? ["queued", `would wait for room on ${nodes.join(", ")}`]
      : ["failed", "would wait: no node that takes work is suitable"];
  return html`<li><${State} state=${state} text=${task} /> ${text}${unenforced && `; its limits are not enforced on ${unenforced.join(", ")}`}</li>`;
}

const Plan = ({ tasks, job }) => html`<ul class="plain">${tasks.slice(0, 20).map(place)}</ul>
  ${tasks.length > 20 && html`<p class="muted">and ${count(tasks.length - 20, "more task")}</p>`}
  ${
    job &&
    html`<p>${job.changed ? `Registered, it would be version ${job.version} of ${job.name}.` : `It equals version ${job.version} of ${job.name}.`}
    ${job.next_at && html` Next tick: <${Time} at=${job.next_at} />.`}</p>`
  }
  ${job?.diff && html`<${Code} lines=${job.diff.trimEnd().split("\n")} isDiff label="Changes" />`}`;

const CommandFields = () => html`<label class="field long">
    <span>Command</span><textarea name="script" rows="4" required spellcheck=${false} placeholder="echo hello" />
    <small>A script for sh.</small>
  </label>
  <div class="filters">
    <${Field} label="Name" name="name" />
    <${Field} label="Array" name="array" placeholder="1-100" />
    <${Field} label="CPUs" name="cpus" placeholder="1" />
    <${Field} label="GPUs" name="gpus" placeholder="0" />
    <${Field} label="Memory" name="memory" placeholder="512MiB" />
    <${Field} label="Timeout" name="timeout" placeholder="20m" />
    <${Field} label="Retries" name="retries" placeholder="0" />
    <${Field} label="Image" name="image" placeholder="busybox:1.36" />
    <${Field} label="Directory" name="cwd" placeholder="/" />
  </div>`;

function FileFields() {
  async function open({ target: { files, form } }) {
    if (!files.length) return;
    form.elements.file.value = await files[0].text();
    form.dispatchEvent(new Event("input"));
  }
  return html`<label class="field long">
      <span>Job file</span><textarea name="file" rows="16" required spellcheck=${false} placeholder=${EXAMPLE} />
    </label>
    <${Field} label="Or open one" type="file" accept=".yaml,.yml,.json" onChange=${open} wide />`;
}

function Form({ isFile }) {
  const textOf = (values) => (isFile ? values.file : fileOf(values));
  const [typed, setTyped] = useState("");
  const file = useSettled(typed);
  const live = useLive(() => plan(file, isFile), [file]);
  const { onSubmit, error, isBusy } = useSending(async (values, key) => {
    if (values.register) go(["jobs", (await post(["jobs"], textOf(values))).jobs[0].name]);
    else go(["runs", (await post(["runs"], textOf(values), { key })).run]);
  });
  const onInput = ({ currentTarget }) => setTyped(textOf(Object.fromEntries(new FormData(currentTarget))));
  return html`<div class="columns even">
    <form onSubmit=${onSubmit} onInput=${onInput}>
      <${isFile ? FileFields : CommandFields} />
      <${Failure} error=${error} />
      <div class="actions">
        <button class="primary" aria-disabled=${isBusy}>${isFile ? "Run once" : "Run"}</button>
        ${isFile && html`<button name="register" value="true" aria-disabled=${isBusy}>Register</button>`}
      </div>
    </form>
    <${Section} title="Plan">
      <${Loaded} live=${live}>${(data) => (data ? html`<${Plan} ...${data} />` : html`<${Empty}>Where it would run shows as you type.<//>`)}<//>
    <//>
  </div>`;
}

export default function Submit({ query: { from = "" } }) {
  const tabs = [
    ["", "A command", link(["submit"])],
    ["file", "A job file", link(["submit"], { from: "file" })],
  ];
  return html`<${Heading} title="Submit" />
    <${Tabs} label="What to submit" tabs=${tabs} current=${from} />
    <${Form} key=${from} isFile=${from === "file"} />`;
}
