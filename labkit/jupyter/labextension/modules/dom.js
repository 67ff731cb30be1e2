// Creates an element. It is apart from elements.js, whose `import.meta` cannot be linked into the site's script.

// `selector` is a tag with classes, as in "p.note". An attribute whose value is a function listens to that event.
export function element(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split(".");
  const node = document.createElement(tag);
  node.classList.add(...classes);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") node.addEventListener(name, value);
    else if (value !== undefined && value !== false) node.setAttribute(name, value);
  }
  node.append(...children.flat().filter(Boolean));
  return node;
}
