// Submits a command or a job file, with its plan beside it. Nothing of a job is taken from the address.

import { Problem, post, postFile } from "../lib/api.js";
import { count } from "../lib/format.js";
import { useLive, useSettled } from "../lib/live.js";
import { hasRole, login } from "../lib/login.js";
import { go, link } from "../lib/route.js";
import { useSending, withLabels } from "../parts/action.js";
import { Code, Empty, Failure, Field, Heading, Loaded, Section, State, Tabs, Time, Warnings } from "../parts/basics.js";
import { html, useState } from "../vendor/preact.js";

const EXAMPLE = `name: nightly
schedule: {cron: "30 2 * * *", zone: Europe/Berlin}
tasks:
  - script: echo hello`;

/** The name of each field of a command, its label, an example, and how its place in a job file begins. */
const FIELDS = [
  ["name", "Name", "", "name"],
  ["array", "Array", "1-100", "tasks[0].array"],
  ["cpus", "CPUs", "1", "tasks[0].resources.cpu"],
  ["gpus", "GPUs", "0", "tasks[0].resources.counted"],
  ["memory", "Memory", "512MiB", "tasks[0].resources.memory"],
  ["timeout", "Timeout", "20m", "tasks[0].timeout"],
  ["retries", "Retries", "0", "tasks[0].retries"],
  ["image", "Image", "busybox:1.36", "tasks[0].container"],
  ["cwd", "Directory", "/", "tasks[0].cwd"],
];

/** Places in a file that the user has never seen would only confuse. */
const inForm = withLabels({
  "tasks[0]": "Command",
  "tasks[0].resources": "CPUs and Memory",
  ...Object.fromEntries(FIELDS.map(([, label, , path]) => [path, label])),
});

/** What has been typed into each form. It may be secret, so it lasts only as long as the tab and its login. */
const drafts = new Map();
login.watch(() => drafts.clear());

/** The job file for the fields of a command. The node reads what is no plain number. */
function fileOf({ script, name, array, cpus, gpus, memory, timeout, retries, image, cwd }) {
  const given = (fields) => Object.fromEntries(Object.entries(fields).filter(([, value]) => value || value === 0));
  const numeric = (text) => (/^\d{1,9}(\.\d{1,9})?$/.test(text) ? Number(text) : text);
  const task = given({ script, array, timeout, cwd, retries: numeric(retries), container: image && { image } });
  task.resources = given({ cpus, memory, counted: numeric(gpus) ? { gpu: numeric(gpus) } : null });
  return script?.trim() ? JSON.stringify({ ...given({ name }), tasks: [task] }) : "";
}

/** What `windlass plan` says of a file. `owner` is another one whose job it may replace. */
async function planRegistration(file, owner) {
  const { answer, warnings } = await postFile(["jobs"], file, { query: { dry_run: true, owner } });
  const [job] = answer.jobs;
  const paused = (job.paused ?? []).map(({ id }) => `the schedule \`${id}\` stays paused`);
  return { job, warnings: [...warnings, ...(job.warnings ?? []), ...paused] };
}

/** Registers a file only if its warnings are among those `shown`, which they are not right after a change. */
async function register(file, owner, shown = []) {
  const { warnings } = await planRegistration(file, owner);
  if (warnings.some((text) => !shown.includes(text))) {
    throw new Problem(409, { detail: "Nothing was registered yet. Read the warnings, and press Register again." });
  }
  return (await post(["jobs"], file, { query: { owner } })).jobs[0].name;
}

/** A file may be fit to be registered, although it cannot run once. */
async function plan(file, isFile, owner) {
  if (!file.trim()) return null;
  if (!isFile) return post(["plan"], file).catch(inForm);
  const [once, applied] = await Promise.allSettled([post(["plan"], file), planRegistration(file, owner)]);
  const { job, warnings } = applied.value ?? {};
  if (!job && once.reason) throw once.reason;
  return { tasks: once.value?.tasks ?? [], refusal: once.reason, job, warnings };
}

function place({ task, free, busy, nodes, unenforced }) {
  const [state, text] = free
    ? ["succeeded", `can run now on ${nodes.slice(0, free).join(", ")}`]
    : busy
      ? ["queued", `would wait for room on ${nodes.join(", ")}`]
      : ["failed", "would wait: no node that takes work is suitable"];
  return html`<li><${State} state=${state} text=${task} /> ${text}${unenforced && `; its limits are not enforced on ${unenforced.join(", ")}`}</li>`;
}

const Plan = ({
  tasks,
  refusal,
  job,
}) => html`${refusal && html`<p>It cannot run once:</p><${Failure} error=${refusal} />`}
  <ul class="plain">${tasks.slice(0, 20).map(place)}</ul>
  ${tasks.length > 20 && html`<p class="muted">and ${count(tasks.length - 20, "more task")}</p>`}
  ${
    job &&
    html`<p>${job.changed ? `Registered, it would be version ${job.version} of ${job.name}.` : `It equals version ${job.version} of ${job.name}.`}
    ${job.next_at && html` Next tick: <${Time} at=${job.next_at} />.`}</p>`
  }
  ${job?.diff && html`<${Code} lines=${job.diff.trimEnd().split("\n")} isDiff label="Changes" />`}`;

const CommandFields = ({ draft }) => html`<label class="field long">
    <span>Command</span>
    <textarea name="script" rows="4" required spellcheck=${false} placeholder="echo hello" defaultValue=${draft.script} />
    <small>A script for sh.</small>
  </label>
  <div class="filters">
    ${FIELDS.map(([name, label, placeholder]) => html`<${Field} ...${{ name, label, placeholder }} defaultValue=${draft[name]} />`)}
  </div>`;

function FileFields({ draft }) {
  async function open({ target: { files, form } }) {
    if (!files.length) return;
    form.elements.file.value = await files[0].text();
    form.dispatchEvent(new Event("input"));
  }
  return html`<label class="field long">
      <span>Job file</span><textarea name="file" rows="16" required spellcheck=${false} placeholder=${EXAMPLE} defaultValue=${draft.file} />
    </label>
    <${Field} label="Or open one" type="file" accept=".yaml,.yml,.json" onChange=${open} wide />
    ${hasRole("operator") && html`<${Field} label="Replace the job of" name="owner" hint="Its owner, if that is somebody else." defaultValue=${draft.owner} wide />`}`;
}

function Form({ isFile }) {
  const textOf = (values) => (isFile ? (values.file ?? "") : fileOf(values));
  const [draft] = useState(drafts.get(isFile) ?? {});
  const [typed, setTyped] = useState(textOf(draft));
  const file = useSettled(typed);
  const [typedOwner, setTypedOwner] = useState(draft.owner);
  const owner = useSettled(typedOwner);
  const live = useLive(() => plan(file, isFile, owner), [file, owner]);
  const { onSubmit, error, isBusy } = useSending(async (values, key) => {
    if (values.register) go(["jobs", await register(textOf(values), values.owner, live.data?.warnings)]);
    else go(["runs", (await post(["runs"], textOf(values), { key }).catch(isFile ? undefined : inForm)).run]);
  });
  function onInput({ currentTarget }) {
    drafts.set(isFile, Object.fromEntries(new FormData(currentTarget)));
    setTyped(textOf(drafts.get(isFile)));
    setTypedOwner(drafts.get(isFile).owner);
  }
  return html`<div class="columns even">
    <form onSubmit=${onSubmit} onInput=${onInput}>
      <${isFile ? FileFields : CommandFields} draft=${draft} />
      ${live.data?.warnings?.length > 0 && html`<p>If it is registered:</p><${Warnings} texts=${live.data.warnings} />`}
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
