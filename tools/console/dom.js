// Pages describe their content with h(), and patch() makes the document match. Elements that stay are kept, so a refresh
// disturbs neither the focus, the scroll position nor a selection. Strings only ever become text nodes.
const SVG = 'http://www.w3.org/2000/svg';
const PROPERTIES = ['value', 'checked'];

// Control characters, and invisible ones that reorder or hide the text around them.
const HIDDEN = /\r(?!\n)|[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u2028-\u202e\u2060\u2066-\u2069\ufeff]/g;
export const visible = (text) => text.replace(HIDDEN, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`);

// Only h() makes these, so an object in an answer of the API can never pass for an element.
class Description {
  constructor(tag, props, children) { Object.assign(this, { tag, props, children }); }
}

const isShown = (child) => child !== null && child !== undefined && child !== false && child !== '';
const flatten = (children) => children.flat(Infinity).filter(isShown).map((child) => (child instanceof Description ? child : visible(String(child))));

// h('a#id.class', { href, onclick }, ...children). Besides attributes and handlers, `key` identifies an element among its
// siblings, and `draw` is called with the element after each patch.
export function h(selector, props, ...children) {
  const [head, ...classes] = selector.split('.'), [tag, id] = head.split('#');
  return new Description(tag, { id, key: id, ...props, class: [...classes, props?.class].filter(Boolean).join(' ') || null }, flatten(children));
}

function setProps(element, props, before) {
  for (const name of Object.keys({ ...before, ...props })) {
    const value = props[name];
    if (value === before[name] || name === 'key' || name === 'draw') continue;
    if (name.startsWith('on') || PROPERTIES.includes(name)) element[name] = value ?? '';
    else if (value === null || value === undefined || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? '' : visible(String(value)));
  }
}

const identityOf = (child) => (child instanceof Description ? `${child.tag} ${child.props.key ?? ''}` : '#text');

function create(parent, child) {
  if (!(child instanceof Description)) return document.createTextNode('');
  return child.tag === 'svg' || parent.namespaceURI === SVG ? document.createElementNS(SVG, child.tag) : document.createElement(child.tag);
}

function patchChildren(parent, children, drawings) {
  const spare = new Map();
  for (const node of [...parent.childNodes].reverse()) {
    const identity = identityOf(node.described);
    if (!spare.has(identity)) spare.set(identity, []);
    spare.get(identity).push(node);
  }
  const nodes = children.map((child) => spare.get(identityOf(child))?.pop() ?? create(parent, child));
  for (const unused of spare.values()) for (const node of unused) node.remove();
  let next = parent.firstChild;
  nodes.forEach((node, index) => {
    const child = children[index], before = node.described;
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
    node.described = child;
    if (!(child instanceof Description)) {
      if (before !== child) node.data = child;
      return;
    }
    patchChildren(node, child.children, drawings); // first, because the value of a select needs its options
    setProps(node, child.props, before?.props ?? {});
    if (child.props.draw) drawings.push(() => child.props.draw(node));
  });
}

export function patch(parent, ...children) {
  const focused = document.activeElement, drawings = [];
  patchChildren(parent, flatten(children), drawings);
  if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true }); // its row has moved
  for (const draw of drawings) draw();
}
