// The language of a file or a cell.

const LINES = /^\s*(%(docker|compose|kubectl|swarm|host|box|lab|explain|check|hint)\b|#|$)/;

// This table maps file names to the MIME types by which JupyterLab selects a language.
/** @type {[RegExp, string][]} */
const FILES = [
  [/(^|[./-])dockerfile([.-]\w+)?$/i, "text/x-dockerfile"],
  [/\.ya?ml$/i, "text/x-yaml"],
  [/\.json$/i, "application/json"],
  [/\.sh$/i, "text/x-sh"],
  [/\.py$/i, "text/x-python"],
  [/\.html?$/i, "text/html"],
  [/\.js$/i, "text/javascript"],
  [/\.toml$/i, "text/x-toml"],
  [/nginx.*\.conf$|\.conf$/i, "text/x-nginx-conf"],
];

const MAGICS = {
  ask: "text/x-ipythongfm",
  why: "text/x-ipythongfm",
  compose: "text/x-yaml",
  kubectl: "text/x-yaml",
  host: "text/x-sh",
  sh: "text/x-sh",
  bash: "text/x-sh",
};

export const typeOfFile = (name) => FILES.find(([pattern]) => pattern.test(name))?.[1];

// Parses a cell with `%%writefile [-a] FILE [&& COMMAND]`, as records/course/writefile_cell.py does.
export function parseWritefile(source) {
  const [header = "", line = ""] = /^(?:\s*#.*\n)*\s*%%writefile\b(.*)\n?/.exec(source) ?? [];
  const own = /^((?:"[^"]*"|'[^']*'|[^"'])*?)\s&&/.exec(line)?.[1] ?? line;
  const args = [...own.matchAll(/"([^"]*)"|'([^']*)'|(\S+)/g)].map((match) => match.slice(1).join(""));
  const names = args.filter((arg) => arg !== "-a" && arg !== "--append");
  if (!names.length) return null;
  return { name: names.at(-1), appends: names.length < args.length, body: source.slice(header.length) };
}

// Returns the MIME type of a cell's source, or undefined if the notebook's language applies.
export function typeOf(source) {
  const written = parseWritefile(source);
  if (written) return typeOfFile(written.name);
  const magic = /^(?:#.*\n\s*)*%%(\w+)[^\S\n]*(.*)/.exec(source);
  if (!magic) {
    const lines = source.replace(/\\\n/g, " ").split("\n");
    return lines.some((line) => line.startsWith("%")) && lines.every((line) => LINES.test(line))
      ? "text/x-sh"
      : undefined;
  }
  const [, name, args] = magic;
  if (["docker", "swarm"].includes(name) && /(^| )(compose|stack) /.test(args)) return "text/x-yaml";
  if (name === "docker") return /\bbuild\b/.test(args) ? "text/x-dockerfile" : "text/x-sh";
  return MAGICS[name];
}
