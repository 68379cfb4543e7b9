// The files that tasks have left. An image or a small text can be looked at, and none is ever run as a page.

import { get, request } from "../../lib/api.js";
import { bytes, count, printable } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { linkWith } from "../../lib/route.js";
import { Code, Empty, Filter, Loaded, Section, Table } from "../../parts/basics.js";
import { Download } from "../../parts/download.js";
import { html } from "../../vendor/preact.js";
import { useRunLive } from "./elements.js";

const [IMAGE_BYTES_MAX, TEXT_BYTES_MAX, ROWS_MAX] = [16 << 20, 256 << 10, 500];
const IMAGES = new Map(
  Object.entries({ png: "png", jpg: "jpeg", jpeg: "jpeg", gif: "gif", webp: "webp", svg: "svg+xml" }),
);

const imageType = (path) => IMAGES.get(path.split(".").at(-1).toLowerCase());
const isViewable = (file) => !file.link && file.bytes <= (imageType(file.path) ? IMAGE_BYTES_MAX : TEXT_BYTES_MAX);

/** An image gets an address without an origin, and in `img` even an SVG runs nothing and loads nothing. */
async function load(run, { path, select }) {
  const content = await (await request(["runs", run, "artifacts", "file"], { path, select })).arrayBuffer();
  if (imageType(path)) {
    const reader = new FileReader();
    reader.readAsDataURL(new Blob([content], { type: `image/${imageType(path)}` }));
    return new Promise((resolve) => reader.addEventListener("load", () => resolve({ image: reader.result })));
  }
  const text = new TextDecoder().decode(content);
  return { lines: !text.includes("\0") && text.replace(/\r?\n$/, "").split(/\r?\n/) };
}

function Preview({ run, file }) {
  const name = printable(file.path);
  return html`<${Section} title=${name}>
    <${Loaded} live=${useLive(() => load(run, file), [run, file.select, file.path], { isFinal: () => true })}>
      ${({ image, lines }) => {
        if (image) return html`<img class="artifact" src=${image} alt=${name} />`;
        return lines
          ? html`<${Code} lines=${lines} label=${name} />`
          : html`<${Empty}>This is neither a text nor an image.<//>`;
      }}
    <//>
  <//>`;
}

function Files({ run, elements, query }) {
  const all = elements.flatMap(({ id, files }) =>
    files.map((file) => ({ ...file, select: id.slice(id.indexOf("/") + 1) })),
  );
  const found = all.filter(({ path, select }) =>
    `${select} ${path}`.toLowerCase().includes(query.match?.toLowerCase() ?? ""),
  );
  const viewable = found.filter(isViewable);
  const chosen =
    viewable.find(({ path, select }) => path === query.path && select === query.of) ??
    viewable.find(({ path }) => imageType(path));
  const name = (file) =>
    isViewable(file)
      ? html`<a href=${linkWith({ of: file.select, path: file.path })}>${printable(file.path)}</a>`
      : printable(file.link ? `${file.path} → ${file.link}` : file.path);
  const download = ({ path, select, link }) =>
    !link &&
    html`<${Download} parts=${["runs", run, "artifacts", "file"]} query=${{ path, select }} file=${path.split("/").at(-1)} name=${`Download ${path}`} />`;
  const columns = [
    ["File", (file) => html`${name(file)}<div><small>${file.select}</small></div>`, "grow"],
    ["Size", (file) => !file.link && bytes(file.bytes), "number"],
    ["Save", download, "tight"],
  ];
  const leftOut = elements.filter((element) => element.left_out);
  return html`<div class=${chosen ? "columns even" : ""}>
    <div>
      <${Table} columns=${columns} rows=${found.slice(0, ROWS_MAX)} id=${(file) => `${file.select} ${file.path}`}
        classOf=${(file) => file === chosen && "chosen"} empty="No task has left such a file." />
      ${found.length > ROWS_MAX && html`<p class="muted">${count(found.length - ROWS_MAX, "more file")} can be found by name.</p>`}
      ${leftOut.slice(0, 10).map(({ id, left_out }) => html`<p class="muted">Left out of ${id}: ${printable(String(left_out))}</p>`)}
    </div>
    ${chosen && html`<${Preview} run=${run} file=${chosen} />`}
  </div>`;
}

export default function Artifacts({ detail: { run }, query }) {
  return html`<search class="filters"><${Filter} label="File or task" name="match" isInstant /></search>
    <${Loaded} live=${useRunLive(run, () => get(["runs", run.run, "artifacts"]))}>
      ${({ elements }) => html`<${Files} run=${run.run} elements=${elements} query=${query} />`}
    <//>`;
}
