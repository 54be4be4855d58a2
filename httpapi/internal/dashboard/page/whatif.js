// The partition simulator.
import { $, h, ms, plural } from "./dom.js"
import { simulate } from "./api.js"
import { nodeName } from "./model.js"

export function prepare() {
  const form = $("whatif-form"), strategy = $("whatif-strategy")
  strategy.addEventListener("change", () => ($("whatif-quorum-field").hidden = strategy.value !== "static-quorum"))
  form.addEventListener("submit", (e) => {
    e.preventDefault()
    judge()
  })
}

// suggest offers partitions along the zones, or the members where there is one zone.
export function suggest(model) {
  const zones = [...new Set(model.members.map((m) => m.zone).filter(Boolean))]
  $("whatif-partition").placeholder = zones.length > 1 ? `${zones[0]}|${zones.slice(1).join(",")}` : "node-1|*"
  const list = []
  if (zones.length > 1) {
    for (const z of zones.slice(0, 4)) list.push([`zone:${z}|*`, `${z} is isolated`])
    list.push([`dead:zone:${zones[0]}|*`, `${zones[0]} crashes`])
  } else if (model.members.length > 1) {
    for (const m of model.members.slice(0, 4)) list.push([`${m.addr}|*`, `${nodeName(m)} is isolated`])
    list.push([`dead:${model.members[0].addr}|*`, `${nodeName(model.members[0])} crashes`])
  }
  const el = $("whatif-suggestions"), key = JSON.stringify(list)
  if (el.dataset.of === key) return
  el.dataset.of = key
  el.replaceChildren(...list.map(([partition, label]) => h("button", { type: "button", onclick: () => {
    $("whatif-partition").value = partition
    judge()
  } }, label)))
}

async function judge() {
  const input = $("whatif-partition"), error = $("whatif-error"), out = $("whatif-answer"), strategy = $("whatif-strategy").value
  const body = { partition: input.value.trim() }
  if (strategy) body.strategy = strategy
  if (strategy === "static-quorum") body.parameters = { "quorum-size": $("whatif-quorum").value.trim() }
  error.textContent = ""
  input.removeAttribute("aria-invalid")
  try {
    const answer = await simulate(body)
    out.replaceChildren(shown(answer))
  } catch (e) {
    out.replaceChildren()
    error.textContent = e.message
    if (e.field === "partition") {
      input.setAttribute("aria-invalid", "true")
      input.focus()
    }
  }
}

const fates = { "goes-on": "keeps running", contends: "may take over", stops: "stops" }

function shown(a) {
  const lost = [["crashed", a.dead], ["disappeared", a.gone], ["already down", a.down]].filter(([, list]) => list.length)
  return h("div", { class: "answer" },
    h("p", {}, a.conclusion),
    h("p", { class: "quiet" }, `${a.strategy}, ${plural(a.voters, "voter")}${a.votersFrom === "derived" ? " (derived from the members)" : ""}${a.store ? "" : ", without a store"}${lost.map(([word, list]) => `; ${word}: ${list.map(nodeName).join(", ")}`).join("")}`),
    h("div", { class: "sides" }, (a.sides ?? []).map((s) => h("section", { class: "side " + s.fate, "aria-label": "Side " + s.name },
      h("h3", {}, h("span", {}, s.name), h("span", { class: "tag " + (s.fate === "goes-on" ? "lead" : s.fate === "stops" ? "bad" : "warn") }, fates[s.fate] ?? s.fate)),
      h("p", {}, `${plural(s.members.length, "member")}, ${s.voters} of ${plural(a.voters, "voter")}${s.quorum ? ", a quorum" : ""}${s.downs.length ? `; removes ${plural(s.downs.length, "member")}` : ""}${s.lossy ? "; may lose the last commits" : ""}`),
      h("p", {}, s.words),
      h("ul", {}, s.events.map((e) => h("li", {}, h("b", {}, "+" + ms(e.atMs)), h("span", {}, e.what))))))))
}
