// DOM helpers. Data from the cluster is always inserted as text, never as markup.

export const $ = (id) => document.getElementById(id)

// h makes an element: h("p", {class: "quiet"}, "text", child).
export function h(tag, props, ...children) {
  const el = document.createElement(tag)
  for (const [name, value] of Object.entries(props ?? {})) {
    if (value === undefined || value === null || value === false) continue
    if (name.startsWith("on")) el.addEventListener(name.slice(2), value)
    else if (name === "style") for (const [k, v] of Object.entries(value)) el.style.setProperty(k, v)
    else el.setAttribute(name, value === true ? "" : value)
  }
  el.append(...children.flat().filter((c) => c !== null && c !== undefined && c !== false))
  return el
}

// show replaces an element's children if their source data has changed.
const shown = new WeakMap()
export function show(el, from, make) {
  const text = JSON.stringify(from) ?? ""
  if (shown.get(el) === text) return
  shown.set(el, text)
  el.replaceChildren(...[make(from)].flat().filter(Boolean))
}

// keyed keeps one child for each item, so that focus stays where it is.
export function keyed(el, items, key, make, update) {
  const have = new Map([...el.children].map((c) => [c.dataset.key, c]))
  let at = el.firstElementChild
  for (const item of items) {
    const k = String(key(item))
    let child = have.get(k)
    have.delete(k)
    if (!child) {
      child = make(item)
      child.dataset.key = k
    }
    update(child, item)
    if (child === at) at = at.nextElementSibling
    else el.insertBefore(child, at)
  }
  for (const child of have.values()) child.remove()
}

// arrived records that a part of the page has loaded or failed to load. The page stays hidden until
// all parts have, to avoid layout shifts.
const parts = new Set(["shards", "problems", "node", "around", "workflows", "background"])
export function arrived(part) {
  parts.delete(part)
  if (!parts.size) appear()
}
export const appear = () => requestAnimationFrame(() => requestAnimationFrame(() => (document.documentElement.dataset.content = "here")))

// breakable returns a name that can wrap after each slash.
export const breakable = (name) => name.split(/(?<=.\/)/).flatMap((part, i) => (i ? [h("wbr"), part] : [part]))

// withCode returns a text in which the parts between backticks are code.
export const withCode = (value) => value.split(/`([^`]+)`/).map((part, i) => (i % 2 ? h("code", {}, part) : part))

export function text(el, value) {
  if (el.textContent !== value) el.textContent = value
}

// hide hides or shows a control. If that removes the focus, it moves to heir.
export function hide(el, hidden, heir) {
  if (hidden && el === document.activeElement) heir.focus({ preventScroll: true })
  el.hidden = hidden
}

// say announces a change to screen readers. Changes within one second are combined.
let words = [], later = 0
export function say(what) {
  words.push(what)
  clearTimeout(later)
  later = setTimeout(() => {
    $("say").textContent = words.length > 4 ? [...words.slice(0, 3), `and ${words.length - 3} more changes`].join(". ") : words.join(". ")
    words = []
  }, 1000)
}

const number = new Intl.NumberFormat("en")
export const count = (n) => number.format(n)
export const plural = (n, one, many = one + "s") => `${count(n)} ${n === 1 ? one : many}`

export function bytes(n) {
  const [unit, name] = n >= 2 ** 30 ? [2 ** 30, "GiB"] : n >= 2 ** 20 ? [2 ** 20, "MiB"] : [2 ** 10, "KiB"]
  return n ? `${count(Number((n / unit).toFixed(n < 10 * unit ? 1 : 0)))}\u00a0${name}` : "0"
}

export function ms(n) {
  if (n < 0) return "-" + ms(-n)
  if (n > 0 && n < 0.1) return "under 0.1 ms"
  if (n < 10 && n % 1) return n.toFixed(1) + " ms"
  if (n < 1000) return Math.round(n) + " ms"
  if (n < 10_000) return (n / 1000).toFixed(1) + " s"
  if (n < 120_000) return Math.round(n / 1000) + " s"
  if (n < 7_200_000) return Math.round(n / 60_000) + " min"
  if (n < 172_800_000) return Math.round(n / 3_600_000) + " h"
  return Math.round(n / 86_400_000) + " d"
}

// Times are in UTC, like those of the command line.
export const clock = (at) => new Date(at).toLocaleTimeString("en-GB", { timeZone: "UTC" })
export const date = (at) => new Date(at).toLocaleDateString("en-GB", { timeZone: "UTC", dateStyle: "medium" })
export const stamp = (at) => (Number.isNaN(Date.parse(at)) ? at : `${date(at)} ${clock(at)} UTC`)
