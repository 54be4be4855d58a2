// Draws each shard as a cell, on one canvas per entity type. Ten thousand DOM elements would be too slow.
import { h, text, plural } from "./dom.js"

const flash = 1500 // how long a change is marked
const frame = 100 // minimum time between repaints
const tallest = 100 // preferred maximum height of a grid, in pixels

export class Grid {
  #model
  #name
  #pick
  #size = { columns: 1, pitch: 12 }
  #at = -1 // the cell under the pointer or the keys
  #only = "" // the owner whose cells stand out
  #due = 0
  #last = 0
  #colours = null

  constructor(model, name, pick) {
    this.#model = model
    this.#name = name
    this.#pick = pick
    this.title = h("span", { class: "quiet" })
    const id = "pointed-" + name
    this.canvas = h("canvas", {
      tabindex: "0", role: "application", "aria-roledescription": "grid of shards", "aria-describedby": id,
      onpointermove: (e) => this.#point(this.#cellAt(e)),
      onpointerleave: () => this.#point(-1),
      onclick: (e) => this.#cellAt(e) >= 0 && pick(name, this.#cellAt(e)),
      onkeydown: (e) => this.#key(e),
      onblur: () => this.#point(-1),
    })
    this.pointed = h("p", { class: "pointed", id, "aria-live": "polite" })
    this.element = h("div", { class: "type" }, h("h3", {}, h("span", {}, name), this.title), this.canvas, this.pointed)
    new ResizeObserver(() => this.paint()).observe(this.canvas)
  }

  get #rows() {
    return this.#model.types.get(this.#name).rows
  }

  // stand highlights the cells of one owner, or none if owner is empty.
  stand(owner) {
    this.#only = owner
    this.paint()
  }

  // recolour repaints after the color scheme has changed.
  recolour() {
    this.#colours = null
    this.paint()
  }

  // paint schedules a repaint.
  paint() {
    if (this.#due) return
    const wait = this.#last + frame - performance.now()
    this.#due = wait > 0 ? setTimeout(() => requestAnimationFrame(() => this.#now()), wait) : requestAnimationFrame(() => this.#now())
  }

  #layout() {
    const width = this.canvas.clientWidth, n = this.#rows.length
    let pitch = 17
    while (pitch > 5 && Math.ceil(n / Math.floor(width / pitch)) * pitch > tallest) pitch--
    const columns = Math.max(1, Math.floor(width / pitch))
    this.#size = { columns, pitch, height: Math.ceil(n / columns) * pitch }
  }

  #now() {
    this.#due = 0
    this.#last = performance.now()
    if (!this.canvas.clientWidth) return // hidden
    this.#layout()
    const { columns, pitch, height } = this.#size, scale = devicePixelRatio || 1
    const c = this.canvas, w = Math.round(c.clientWidth * scale), tall = Math.round(height * scale)
    if (c.width !== w || c.height !== tall) {
      c.width = w
      c.height = tall
      c.style.height = height + "px"
    }
    const g = c.getContext("2d"), rows = this.#rows, model = this.#model, { changed } = model.types.get(this.#name)
    const css = (this.#colours ??= colours()), gap = pitch > 8 ? 2 : 1, side = pitch - gap
    g.setTransform(scale, 0, 0, scale, 0, 0)
    g.clearRect(0, 0, c.clientWidth, height)
    const busy = rows.some((r) => r.state !== "running") // if so, running shards are dimmed
    for (let i = 0; i < rows.length; i++) {
      const r = rows[i], x = (i % columns) * pitch, y = Math.floor(i / columns) * pitch
      g.globalAlpha = this.#only && r.owner !== this.#only && r.to !== this.#only ? 0.16 : busy && r.state === "running" && !this.#only ? 0.45 : 1
      if (r.state === "unassigned") {
        g.fillStyle = css.empty
        g.fillRect(x, y, side, side)
        g.strokeStyle = css.gap
        g.strokeRect(x + 0.5, y + 0.5, side - 1, side - 1)
        continue
      }
      g.fillStyle = model.colour(r.owner)
      g.fillRect(x, y, side, side)
      if (r.state === "moving") {
        g.fillStyle = model.colour(r.to) ?? css.empty
        g.beginPath()
        g.moveTo(x + side, y)
        g.lineTo(x + side, y + side)
        g.lineTo(x, y + side)
        g.fill()
      }
      if (r.pinned || r.cordoned) {
        g.fillStyle = css.panel
        g.fillRect(x + side / 2 - 1, y + side / 2 - 1, 2, 2)
      }
    }
    g.globalAlpha = 1
    const still = matchMedia("(prefers-reduced-motion: reduce)").matches
    for (const [i, at] of changed) {
      const age = this.#last - at
      if (age > flash || i >= rows.length) {
        changed.delete(i)
        continue
      }
      this.#ring(g, i, css.ink, still ? 0.8 : 0.9 * (1 - age / flash))
    }
    if (this.#at >= 0) this.#ring(g, this.#at, css.ink, 1)
    if (changed.size) this.paint()
    this.describe()
  }

  #ring(g, i, colour, alpha) {
    const { columns, pitch } = this.#size, gap = pitch > 8 ? 2 : 1
    g.globalAlpha = alpha
    g.strokeStyle = colour
    g.lineWidth = 1.5
    g.strokeRect((i % columns) * pitch - 0.25, Math.floor(i / columns) * pitch - 0.25, pitch - gap + 0.5, pitch - gap + 0.5)
    g.lineWidth = 1
    g.globalAlpha = 1
  }

  // describe updates the text that accompanies the grid.
  describe() {
    const n = { running: 0, moving: 0, unassigned: 0 }, rows = this.#rows
    for (const r of rows) n[r.state]++
    const rest = [n.moving && `${n.moving} moving`, n.unassigned && `${n.unassigned} unassigned`].filter(Boolean)
    text(this.title, `${plural(rows.length, "shard")}, ${rest.length ? [`${n.running} running`, ...rest].join(", ") : "all running"}`)
    const label = `${this.#name}: ${this.title.textContent}. Use the arrow keys to select a shard, and Enter for details.`
    if (this.canvas.getAttribute("aria-label") !== label) this.canvas.setAttribute("aria-label", label)
    text(this.pointed, this.#at >= 0 ? this.#model.words(this.#name, this.#at) : "")
  }

  #cellAt(e) {
    const { columns, pitch } = this.#size, column = Math.floor(e.offsetX / pitch)
    const i = column + Math.floor(e.offsetY / pitch) * columns
    return column < columns && i >= 0 && i < this.#rows.length ? i : -1
  }

  #point(i) {
    if (i === this.#at) return
    this.#at = i
    this.paint()
  }

  #key(e) {
    const n = this.#rows.length, { columns } = this.#size
    const to = { ArrowRight: this.#at + 1, ArrowLeft: this.#at - 1, ArrowDown: this.#at + columns, ArrowUp: this.#at - columns, Home: 0, End: n - 1 }[e.key]
    if (to !== undefined) {
      e.preventDefault()
      this.#point(this.#at < 0 ? 0 : Math.min(Math.max(to, 0), n - 1))
    } else if ((e.key === "Enter" || e.key === " ") && this.#at >= 0) {
      e.preventDefault()
      this.#pick(this.#name, this.#at)
    }
  }
}

function colours() {
  const css = getComputedStyle(document.documentElement)
  return Object.fromEntries(["ink", "empty", "gap", "panel"].map((name) => [name, css.getPropertyValue("--" + name).trim()]))
}

// tableOf renders the same data as a table, with a row for each owner and for each shard that is
// not running.
export function tableOf(model, name) {
  const { rows } = model.types.get(name), owners = new Map(), unsettled = []
  rows.forEach((r, i) => {
    if (r.state === "running") (owners.get(r.owner) ?? owners.set(r.owner, []).get(r.owner)).push(i)
    else unsettled.push(i)
  })
  const cell = (id) => [h("span", { class: "swatch", style: { background: model.colour(id) ?? "transparent" }, "aria-hidden": "true" }), model.name(id)]
  return h("div", { class: "type" },
    h("div", { class: "scroll", tabindex: "0", role: "region", "aria-label": "Shards of " + name },
      h("table", {},
        h("caption", { class: "unseen" }, `Shards of ${name} by owner`),
        h("thead", {}, h("tr", {}, h("th", { scope: "col" }, name), h("th", { scope: "col" }, "State"), h("th", { scope: "col", class: "n" }, "Count"), h("th", { scope: "col" }, "Shards"))),
        h("tbody", {},
          unsettled.map((i) => h("tr", { class: "open" }, h("td", {}, cell(rows[i].owner)), h("td", {}, rows[i].state + (rows[i].to ? " to " + model.name(rows[i].to) : "")), h("td", { class: "n" }, "1"), h("td", {}, String(i)))),
          [...owners].toSorted(([a], [b]) => (model.name(a) < model.name(b) ? -1 : 1)).map(([id, shards]) =>
            h("tr", {}, h("td", { class: "who" }, cell(id)), h("td", {}, "running"), h("td", { class: "n" }, String(shards.length)), h("td", { class: "why" }, ranges(shards)))),
        ))))
}

// ranges writes 1, 2, 3, 7 as "1–3, 7".
function ranges(numbers) {
  const out = []
  for (let i = 0; i < numbers.length; ) {
    let j = i
    while (numbers[j + 1] === numbers[j] + 1) j++
    out.push(j > i + 1 ? `${numbers[i]}–${numbers[j]}` : j > i ? `${numbers[i]}, ${numbers[j]}` : String(numbers[i]))
    i = j + 1
  }
  return out.join(", ")
}
