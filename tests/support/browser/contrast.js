// Computes the contrast of texts as WCAG 2.1 defines it. axe-core cannot tell what lies behind a text in SVG.
// `lowContrast(root)` returns the number of texts that it examined, and those that fail level AA.
(() => {
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
  const SHAPES = ":is(rect, circle, ellipse, polygon, path):not(defs *, marker *, pattern *, clipPath *)";
  const EXEMPT = ":disabled, [aria-disabled=true], style, title, desc, option";

  const lineage = (node) => (node ? [...lineage(node.parentElement), node] : []);
  const opacityOf = (node) => lineage(node).reduce((product, each) => product * getComputedStyle(each).opacity, 1);
  const isShown = (node) => node.checkVisibility({ visibilityProperty: true, opacityProperty: true });

  function paint(colour, opacity) {
    canvas.fillStyle = "transparent"; // it stays if the colour is "none" or a pattern
    canvas.fillStyle = colour;
    canvas.globalAlpha = opacity;
    canvas.fillRect(0, 0, 1, 1);
  }

  const pixel = () => [...canvas.getImageData(0, 0, 1, 1).data.slice(0, 3)];

  function luminance(channels) {
    const linear = (value) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4);
    const [red, green, blue] = channels.map((channel) => linear(channel / 255));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  }

  function paintShapesBehind(text) {
    const box = text.getBoundingClientRect();
    const centre = new DOMPoint(box.x + box.width / 2, box.y + box.height / 2);
    for (const shape of text.ownerSVGElement.querySelectorAll(SHAPES)) {
      if (text.compareDocumentPosition(shape) & Node.DOCUMENT_POSITION_FOLLOWING) break;
      if (!isShown(shape) || !shape.isPointInFill(centre.matrixTransform(shape.getScreenCTM().inverse()))) continue;
      const { fill, fillOpacity } = getComputedStyle(shape);
      paint(fill, fillOpacity * opacityOf(shape));
    }
    const { paintOrder, stroke } = getComputedStyle(text);
    if (paintOrder.startsWith("stroke")) paint(stroke, opacityOf(text)); // a halo
  }

  function faultOf(node) {
    const style = getComputedStyle(node);
    const isDrawn = node instanceof SVGElement;
    paint("white", 1);
    for (const each of lineage(node)) paint(getComputedStyle(each).backgroundColor, opacityOf(each));
    if (isDrawn) paintShapesBehind(node);
    const background = pixel();
    paint(isDrawn ? style.fill : style.color, opacityOf(node) * (isDrawn ? style.fillOpacity : 1));
    const foreground = pixel();
    const levels = [background, foreground].map((colour) => luminance(colour) + 0.05);
    const ratio = Math.max(...levels) / Math.min(...levels);
    const isLarge = Number.parseFloat(style.fontSize) >= (style.fontWeight >= 700 ? 18.66 : 24);
    const isSymbol = !/[\p{L}\p{N}]/u.test(node.textContent);
    if (ratio >= (isLarge || isSymbol ? 3 : 4.5)) return [];
    return `${ratio.toFixed(2)}:1, ${foreground} on ${background}: ${node.textContent.trim().slice(0, 40)}`;
  }

  window.lowContrast = (root) => {
    for (const animation of root.getAnimations({ subtree: true }))
      if (Number.isFinite(animation.effect.getComputedTiming().endTime)) animation.finish();
    const hasText = (node) => [...node.childNodes].some((child) => child instanceof Text && child.data.trim());
    const texts = [...root.querySelectorAll("*")].filter(
      (node) => hasText(node) && isShown(node) && !node.closest(EXEMPT),
    );
    return { count: texts.length, faults: texts.flatMap(faultOf) };
  };
})();
