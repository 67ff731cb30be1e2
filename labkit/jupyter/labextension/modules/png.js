// Encodes pixels as a PNG with a palette (https://www.w3.org/TR/png/). For a diagram, that is a fraction of the size of
// a canvas's own PNG.

const SIGNATURE = Uint8Array.of(137, 80, 78, 71, 13, 10, 26, 10);

const uint32 = (value) => [24, 16, 8, 0].map((shift) => (value >>> shift) & 255);
const channels = (colour) => uint32(colour).slice(0, 3);

function chunk(type, data) {
  const body = [...new TextEncoder().encode(type), ...data];
  let crc = ~0;
  for (const byte of body) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return Uint8Array.from([...uint32(data.length), ...body, ...uint32(~crc)]);
}

// Returns the most frequent colours that can be told apart, and for every colour the index of the nearest of them.
function paletteOf(colours) {
  const counts = new Map();
  for (const colour of colours) counts.set(colour, (counts.get(colour) ?? 0) + 1);
  const palette = [];
  const indexes = new Map();
  for (const [colour, count] of [...counts].sort((a, b) => b[1] - a[1])) {
    const [red, green, blue] = channels(colour);
    const distances = palette.map((rgb) => Math.abs(rgb[0] - red) + Math.abs(rgb[1] - green) + Math.abs(rgb[2] - blue));
    const nearest = Math.min(...distances);
    // An area keeps its exact colour; the edge of a letter need not.
    const isNew = palette.length < 256 && (count > 500 || nearest > 40);
    indexes.set(colour, isNew ? palette.push([red, green, blue]) - 1 : distances.indexOf(nearest));
  }
  return { palette, indexes };
}

// Returns the base64 PNG of opaque ImageData.
export async function encodePng({ width, height, data }) {
  const pixels = new DataView(data.buffer);
  const colours = new Int32Array(width * height).map((_, at) => pixels.getInt32(4 * at));
  const { palette, indexes } = paletteOf(colours);
  const rows = new Uint8Array((width + 1) * height); // each begins with the filter type 0
  colours.forEach((colour, at) => {
    rows[at + Math.floor(at / width) + 1] = indexes.get(colour);
  });
  const deflated = new Response(new Blob([rows]).stream().pipeThrough(new CompressionStream("deflate")));
  const bytes = [
    ...SIGNATURE,
    ...chunk("IHDR", [...uint32(width), ...uint32(height), 8, 3, 0, 0, 0]),
    ...chunk("PLTE", palette.flat()),
    ...chunk("IDAT", new Uint8Array(await deflated.arrayBuffer())),
    ...chunk("IEND", []),
  ];
  return btoa(bytes.map((byte) => String.fromCharCode(byte)).join(""));
}
