// The tokens of the cluster.

import { get, post } from "../lib/api.js";
import { parseDuration } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { Action, withLabels } from "../parts/action.js";
import { Ago, Field, Heading, Loaded, Table } from "../parts/basics.js";
import { html, useState } from "../vendor/preact.js";

const ROLES = ["viewer", "submitter", "operator", "admin"].map((role) => [role, role]);

const DETAILS = [
  ["", "its own runs if a submitter, otherwise all"],
  ["own", "its own runs"],
  ["all", "all runs"],
];

const revoke = ({
  id,
  name,
  scheduled_jobs,
}) => html`<${Action} label="Revoke" name=${`Revoke ${name}`} title=${`Revoke ${name}?`} isSmall isHarmful
  send=${(values) => post(["tokens", id, "revoke"], values)}>
  <p>Its requests and logins end${scheduled_jobs && `, and the schedules of ${scheduled_jobs.join(", ")} pause`}.</p>
<//>`;

const COLUMNS = [
  ["Token", ({ name }) => html`<b>${name}</b>`],
  ["Role", ({ role, allow_exec }) => role + (allow_exec ? ", exec" : "")],
  ["Only", ({ jobs }) => jobs && `starts ${jobs.join(", ")}`],
  ["Owner", ({ owner }) => owner],
  ["Runs as", ({ run_as, jobs }) => (jobs ? "the job's user" : run_as.join(", "))],
  ["Details", ({ details, jobs }) => !jobs && details],
  ["Expires", ({ expires_at }) => (expires_at ? html`<${Ago} at=${expires_at} />` : "never")],
  ["Used", ({ used_at }) => html`<${Ago} at=${used_at} />`],
  ["Action", revoke, "tight"],
];

export default function Tokens() {
  const [created, setCreated] = useState();
  const create = async ({ run_as, jobs, expires, owner, ...rest }) => {
    const names = (text) => text.split(/[\s,]+/).filter(Boolean);
    setCreated(
      await post(["tokens"], {
        ...rest,
        run_as: names(run_as),
        jobs: names(jobs),
        owner: owner || null,
        lasts_ms: expires ? parseDuration(expires) : null,
      }).catch(withLabels({ lasts_ms: "Expires in" })),
    );
  };
  return html`<${Heading} title="Tokens">
      <${Action} label="Create token" title="Create a token" send=${create}>
        <${Field} label="Name" name="name" required wide />
        <${Field} label="Role" name="role" choices=${ROLES} wide />
        <${Field} label="Owner" name="owner" hint="Of its runs. Without one, its name." wide />
        <${Field} label="Runs as" name="run_as" hint="Users for its jobs, unless it only views or starts given jobs. @node is each node's own." wide />
        <${Field} label="Only jobs" name="jobs" hint="It may then only start these, and follow and cancel the runs." wide />
        <${Field} label="Sees details of" name="details" choices=${DETAILS} wide />
        <${Field} label="Expires in" name="expires" placeholder="90d" hint="Without a time, it never expires." wide />
      <//>
    <//>
    <div role="status">
      ${
        created &&
        html`<div class="notice">
        <p>The token ${created.token.name} is shown only this once:</p>
        <p><code class="secret">${created.text}</code></p>
        ${created.warning && html`<p>Warning: ${created.warning}.</p>`}
      </div>`
      }
    </div>
    <${Loaded} live=${useLive(() => get(["tokens"]), [])}>
      ${({ tokens }) => html`<${Table} columns=${COLUMNS} rows=${tokens} id=${({ id }) => id} empty="No token has been created." isStacked />`}
    <//>`;
}
