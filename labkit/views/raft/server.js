// The SVG markup of one server on the ring. `server` is its state in the trace.

import { esc, n1 } from "./raftdrawing.js";

export const serverRadius = (count) => (count <= 5 ? 50 : count <= 7 ? 38 : 33);

const isLeader = (server) => server.up && server.role === "leader";
const isCandidate = (server) => server.up && server.role.endsWith("candidate");
const quorum = (server) => Math.floor(server.config[0].length / 2) + 1;
const circle = ([x, y], radius, attributes) => `<circle cx="${n1(x)}" cy="${n1(y)}" r="${radius}" ${attributes}/>`;

function roleName(server) {
  if (!server.up) return "down";
  if (server.removed) return "removed";
  return server.paused ? "paused" : server.role.replace("pre_candidate", "pre-vote");
}

// Returns the lines that the picture shows. A small disc has room for less.
function shownLines(trace, node, server, radius) {
  const isLarge = radius > 40;
  return {
    isLarge,
    name: isLarge ? trace.name(node) : trace.name(node).replace("manager-", "m"),
    role: roleName(server),
    vote: voteLabel(trace, server, isLarge),
  };
}

// It begins with the words in the picture, by which a user of voice control names the server.
export function describeServer(trace, node, server) {
  const { name, role, vote } = shownLines(trace, node, server, serverRadius(trace.nodes.length));
  if (server.is_unread) return `${name}: ${role}, term unknown`;
  const ownVote = server.vote ? `voted for ${trace.name(server.vote)}` : "no vote";
  const log = `committed ${server.commit}, log of ${server.first + server.log.length - 1}`;
  return `${name}: ${role}, term ${server.term}, ${vote || ownVote}, ${log}`;
}

// Returns three pieces. The timer changes at every tick, and the others must stay in place to be clicked.
export function serverMarkup({ trace, at, palette, step, isPlain }, node, place, radius) {
  const server = trace.state(node, at);
  // Without the details, the votes of earlier terms would only distract.
  const showsVote =
    !isPlain || isCandidate(server) || (step && server.term === trace.state(trace.events.at(-1).node, trace.last).term);
  return [
    disc(server, place, radius, palette),
    electionTimer(server, place, radius + 5, step?.code.includes("election-timeout")),
    labels(trace, node, server, place, radius, showsVote),
  ];
}

function disc(server, place, radius, palette) {
  const tint = palette.roleColour(server);
  const fill = server.up ? `fill="${tint}33"` : 'fill="none" stroke-dasharray="5 5"';
  const [size, border] = isLeader(server) ? [radius + 5, 4] : [radius, 1.5];
  return (
    circle(place, radius + 10, 'class="ring"') +
    circle(place, radius + 7, 'fill="var(--back)"') +
    circle(place, size, `${fill} stroke="${tint}" stroke-width="${border}"`)
  );
}

// In the first step of a replay, the ring `runsDown` to what was left of it.
function electionTimer(server, place, radius, runsDown) {
  if (!server.up || isLeader(server) || !server.timeout) return "";
  const remaining = 2 * Math.PI * radius * Math.max(0, 1 - server.elapsed / server.timeout);
  const arc = `stroke-dasharray="${n1(remaining)} 999" transform="rotate(-90 ${place.map(n1).join(" ")})"`;
  const motion = runsDown ? `class="lkr-timer" style="--full:${n1(2 * Math.PI * radius)}"` : "";
  return (
    circle(place, radius, 'fill="none" stroke="var(--line)" stroke-width="4"') +
    circle(place, radius, `fill="none" stroke="var(--fg)" stroke-opacity=".75" stroke-width="4" ${arc} ${motion}`)
  );
}

function labels(trace, node, server, [x, y], radius, showsVote) {
  const text = (dy, size, content, classes = "") =>
    `<text x="${n1(x)}" y="${n1(y + dy)}" font-size="${size}" text-anchor="middle" class="${classes}">${esc(content)}</text> `;
  const { isLarge, name, role, vote } = shownLines(trace, node, server, radius);
  const sign = !server.up ? "✕ " : isLeader(server) && !server.paused ? "★ " : "";
  return (
    text(isLarge ? -9 : -10, name.length < 4 ? 17 : 13, name, "b") +
    text(isLarge ? 8 : 7, isLarge ? 13 : 12, sign + role[0].toUpperCase() + role.slice(1), isLarge ? "b" : "") +
    text(isLarge ? 25 : 21, isLarge ? 13 : 12, `term ${server.is_unread ? "unknown" : server.term}`) +
    (vote && showsVote ? text(isLarge && y < 2 * radius ? -radius - 13 : radius + 21, 12, vote, "h") : "")
  );
}

function voteLabel(trace, server, isLarge) {
  if (isCandidate(server)) return `has ${server.votes.length}, needs ${quorum(server)} votes`;
  return server.up && !isLeader(server) && server.vote && isLarge ? `voted for ${trace.name(server.vote)}` : "";
}
