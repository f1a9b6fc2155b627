// Describes elements as plain objects, and updates the document to match a description.
//
// Strings always become text nodes, so names and record contents are never parsed as HTML. An update changes only
// what differs from the previous description, which preserves focus, scroll positions, selections and typed text.

const SVG_NAMESPACE = 'http://www.w3.org/2000/svg';
const PROPERTIES = new Set(['value', 'checked']);
const NOT_ATTRIBUTES = new Set(['key', 'class', 'mounted', 'updated']);

class Description {
  constructor(selector, attributes, children) {
    this.selector = selector;
    this.attributes = attributes;
    this.children = children;
    this.node = null;
    this.cleanUp = null;
  }
}

/**
 * Describes an element: `h('a.button', { href }, 'Open')`. The attributes are optional.
 *
 * Children may be strings, numbers, descriptions or arrays. `null`, `undefined` and booleans are skipped.
 * These attributes are special:
 * - `key` identifies the element among its siblings when their order can change.
 * - `onclick` and the other `on…` attributes are event handlers.
 * - `mounted(element)` runs after insertion. The callback may return a function that runs before removal.
 * - `updated(element)` runs after every update, including the first.
 */
export function h(selector, ...rest) {
  const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
  return new Description(selector, attributes, describeChildren(rest));
}

function describeChildren(children) {
  return children
    .flat(Infinity)
    .filter((child) => child !== null && child !== undefined && typeof child !== 'boolean' && child !== '')
    .map((child) => (child instanceof Description ? child : new Description('#text', { text: String(child) }, [])));
}

/** Returns a function that updates the children of `root` from a description. `afterEvent` runs after each event. */
export function createRenderer(root, afterEvent) {
  let previous = [];
  return (content) => {
    const update = { afterEvent, hooks: [] };
    const next = describeChildren([content]);
    updateChildren(root, previous, next, update);
    previous = next;
    for (const hook of update.hooks) hook();
  };
}

/** Indexes siblings by selector and key. Siblings without a unique key are told apart by their order. */
function indexBySelectorAndKey(descriptions) {
  const counts = new Map();
  return new Map(
    descriptions.map((description) => {
      const name = `${description.selector} ${description.attributes.key ?? ''}`;
      counts.set(name, (counts.get(name) ?? 0) + 1);
      return [`${counts.get(name)} ${name}`, description];
    }),
  );
}

function updateChildren(parent, previous, next, update) {
  if (previous.length === 0 && next.length === 0) return;
  const before = indexBySelectorAndKey(previous);
  const after = indexBySelectorAndKey(next);
  for (const [identity, description] of before) {
    if (after.has(identity)) continue;
    runRemovalCallbacks(description);
    description.node.remove();
  }
  let position = parent.firstChild;
  for (const [identity, description] of after) {
    const old = before.get(identity);
    const node = updateNode(parent, old, description, update);
    // Never move the element that has the focus, because it would lose the focus. Move its siblings instead.
    if (node === position || (old && node.contains(document.activeElement))) position = node.nextSibling;
    else parent.insertBefore(node, position);
  }
}

function runRemovalCallbacks(description) {
  description.cleanUp?.();
  description.children.forEach(runRemovalCallbacks);
}

function updateNode(parent, old, description, update) {
  const { selector, attributes } = description;
  if (selector === '#text') {
    description.node = old?.node ?? document.createTextNode(attributes.text);
    if (old && old.attributes.text !== attributes.text) description.node.data = attributes.text;
    return description.node;
  }
  const [tag, ...classes] = selector.split('.');
  const element = old?.node ?? createElement(parent, tag);
  description.node = element;
  description.cleanUp = old?.cleanUp;
  if (!old || old.attributes.class !== attributes.class) {
    setAttribute(element, 'class', [...classes, attributes.class].filter(Boolean).join(' ') || null);
  }
  // The children are updated before the attributes, because a <select> accepts a value only after its options exist.
  updateChildren(element, old?.children ?? [], description.children, update);
  updateAttributes(element, old?.attributes ?? {}, attributes, update);
  if (!old && attributes.mounted)
    update.hooks.push(() => {
      description.cleanUp = attributes.mounted(element);
    });
  if (attributes.updated) update.hooks.push(() => attributes.updated(element));
  return element;
}

function createElement(parent, tag) {
  const isSVG = tag === 'svg' || parent.namespaceURI === SVG_NAMESPACE;
  return isSVG ? document.createElementNS(SVG_NAMESPACE, tag) : document.createElement(tag);
}

function updateAttributes(element, before, after, update) {
  for (const name of Object.keys({ ...before, ...after })) {
    const value = after[name];
    if (value === before[name] || NOT_ATTRIBUTES.has(name)) continue;
    if (name.startsWith('on')) {
      element[name] =
        value &&
        ((event) => {
          value(event);
          update.afterEvent();
        });
    } else if (PROPERTIES.has(name) && element.matches('input, select, textarea')) {
      if (element[name] !== value) element[name] = value ?? '';
    } else {
      setAttribute(element, name, value);
    }
  }
}

function setAttribute(element, name, value) {
  const isFlag = typeof value === 'boolean' && !name.startsWith('aria-');
  if (isFlag) element.toggleAttribute(name, value);
  else if (value === null || value === undefined) element.removeAttribute(name);
  else element.setAttribute(name, value);
}
