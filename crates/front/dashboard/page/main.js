// The frame around the screens: logging in, navigation, and the state of the connection.

import { logInWithTicket } from "./lib/api.js";
import { isConnected } from "./lib/changes.js";
import { askOtherTabs, hasRole, isOnlyForJobs, login, notice } from "./lib/login.js";
import { link, route, setQuery } from "./lib/route.js";
import { logOut, returnFromProvider } from "./lib/sign-on.js";
import { useValue } from "./lib/value.js";
import { Empty, Heading } from "./parts/basics.js";
import { Screen } from "./parts/screen.js";
import { Search } from "./parts/search.js";
import { html, render, useLayoutEffect } from "./vendor/preact.js";

/** The first part of an address, its title, the role that it needs, and the screen for one entry. */
const SECTIONS = [
  ["overview", "Overview", "viewer"],
  ["runs", "Runs", "viewer", "run"],
  ["jobs", "Jobs", "viewer", "job"],
  ["schedules", "Schedules", "viewer", "schedule"],
  ["queue", "Queue", "viewer"],
  ["alerts", "Alerts", "viewer"],
  ["nodes", "Nodes", "viewer", "node"],
  ["sharing", "Sharing", "viewer"],
  ["submit", "Submit", "submitter"],
  ["cluster", "Cluster", "viewer"],
  ["audit", "Audit", "admin"],
  ["tokens", "Tokens", "admin"],
];

const FOR_JOBS = ["runs", "jobs"];

function Page() {
  const { parts, query } = useValue(route);
  const [who, connected] = [useValue(login), useValue(isConnected)];
  const [section = isOnlyForJobs() ? "jobs" : "overview", id, ...rest] = parts;
  const key = `${section}/${id}`;
  useLayoutEffect(() => scrollTo(0, 0), [key, query.cursor]);
  if (!who) return html`<main class="alone"><${Screen} name="log-in" /></main>`;
  const offered = SECTIONS.filter(([name, , role]) => (isOnlyForJobs() ? FOR_JOBS.includes(name) : hasRole(role)));
  const found = offered.find(([name]) => name === section);
  const name = id ? found?.[3] : found?.[0];
  return html`<header class="top">
      <button type="button" class="skip" onClick=${() => document.querySelector("h1")?.focus()}>Skip to content</button>
      <a class="brand" href="#/"><img src="icon.svg" alt="" width="22" height="22" />Windlass</a>
      ${!isOnlyForJobs() && html`<${Search} />`}
      <nav aria-label="Screens">
        ${offered.map(([to, title]) => html`<a href=${link([to])} aria-current=${to === section && "page"}>${title}</a>`)}
      </nav>
      <div class="who">
        <span>${who.actor}<small>${who.role}</small></span>
        <button type="button" class="small" onClick=${logOut}>Log out</button>
      </div>
    </header>
    <main key=${who.token}>
      <div role="status" class="banner">
        ${!connected && html`<p>The connection is lost, so this may be out of date. It goes on by itself.</p>`}
      </div>
      ${
        name
          ? html`<${Screen} key=${key} name=${name} id=${id} rest=${rest} query=${query} />`
          : html`<${Heading} title="Not found" /><${Empty}>There is no such screen, or not for your role.<//>`
      }
    </main>`;
}

/** Takes a ticket out of the address before anything else can see it. */
async function redeem({ query: { ticket } }) {
  if (!ticket) return;
  setQuery({ ticket: "" });
  await logInWithTicket(ticket).catch((error) =>
    notice.set(error.status === 401 ? "This link has been used, or has expired." : error.message),
  );
}

await returnFromProvider().catch(({ message, hint }) => notice.set(hint ? `${message}; ${hint}` : message));
await redeem(route.value);
route.watch(redeem);
askOtherTabs();
render(html`<${Page} />`, document.body);
