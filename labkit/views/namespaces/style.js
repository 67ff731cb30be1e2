// The style sheet of the namespaces view.

import { THEME, UNSEEN, WARNING } from "../common/base.js";

export const CSS = `
.lkn{${THEME};padding:4px 2px;max-width:944px;container-type:inline-size}
.lkn *{box-sizing:border-box}
.lkn-head{display:flex;flex-wrap:wrap;align-items:center;gap:2px 10px;margin:0 0 6px}
.lkn-title{font-size:16px;font-weight:650;display:flex;align-items:center;gap:9px}
.lkn-live{width:9px;height:9px;border-radius:50%;background:#009E73;flex:none}
.lkn-live.off{background:transparent;border:2px solid #D55E00}
.lkn-hint{color:var(--soft);margin-right:auto}
.lkn [hidden]{display:none}
.lkn-head :is(select,button){font:inherit;max-width:19em;min-height:24px;padding:1px 8px;color:var(--fg);background:var(--back);border:1px solid var(--soft);border-radius:6px;cursor:pointer}
.lkn-head :focus-visible{outline:2px solid var(--focus);outline-offset:1px}
.lkn-main{display:flex;flex-direction:column;max-height:606px}
.lkn-map{overflow:auto;margin-bottom:4px}
.lkn-sees{overflow-x:auto;flex:none}
.lkn svg{display:block;width:100%;min-width:600px;height:auto}
.lkn svg text{fill:var(--fg);font-family:var(--jp-ui-font-family,system-ui,sans-serif)}
.lkn svg .m{font-family:var(--mono)}.lkn svg .s{fill:var(--soft)}.lkn svg .b{font-weight:600}
.lkn svg>g{transition:transform .5s ease-in-out,opacity .4s}
.lkn g[role=button]{cursor:pointer;outline:none}
.lkn g[role=button]:hover>rect{fill-opacity:.3}
.lkn g[aria-pressed=true]>rect{fill-opacity:.36;stroke:var(--fg);stroke-width:2.5}
.lkn g:focus-visible>rect{stroke:var(--focus);stroke-width:4}
.lkn summary{cursor:pointer;color:var(--soft);margin:6px 0 2px}
.lkn details[open]>summary{margin-bottom:8px}
.lkn-card{border:1px solid var(--line);border-radius:10px;background:var(--back);padding:12px 14px 10px;
position:relative;min-width:0;container-type:inline-size}
.lkn-card.host{background:var(--panel);margin-bottom:12px}
.lkn-card.mine{padding-left:19px}
.lkn-card.mine::before{content:"";position:absolute;left:7px;top:12px;bottom:12px;width:4px;
border-radius:2px;background:var(--own)}
.lkn-grid{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,390px),1fr));gap:12px;align-items:start}
.lkn-name{display:flex;align-items:baseline;gap:8px;margin-bottom:9px;min-width:0}
.lkn-name b{font-size:14.5px;font-weight:650;overflow-wrap:anywhere}
.lkn-name span{color:var(--soft);font-size:12px}
.lkn-name .r{margin-left:auto;text-align:right;white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkn-tiles{display:grid;grid-template-columns:repeat(4,minmax(0,1fr));gap:7px;margin-bottom:11px;perspective:700px}
.host .lkn-tiles{grid-template-columns:repeat(7,minmax(0,1fr))}
@container (min-width:720px){.mine .lkn-tiles{grid-template-columns:repeat(7,minmax(0,1fr)) minmax(5.5em,.7fr)}}
@container (max-width:620px){.host .lkn-tiles{grid-template-columns:repeat(4,minmax(0,1fr))}}
@container (max-width:360px){.lkn-tiles,.host .lkn-tiles{grid-template-columns:repeat(2,minmax(0,1fr))}}
.lkn-tile{all:unset;box-sizing:border-box;display:block;border-radius:7px;padding:5px 8px 5px;cursor:pointer;
border:1.5px dashed var(--soft);min-width:0;line-height:1.3;transition:opacity .15s}
.lkn-tile.own{border:1.5px solid var(--own);background:var(--own);color:var(--ink)}
.lkn-tile b{display:block;font-size:13px;font-weight:650}
.lkn-tile em{display:block;font-style:normal;font-size:11.5px;white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkn-tile .ino{font-family:var(--mono);font-size:10.5px;font-variant-numeric:tabular-nums;display:block;
white-space:nowrap;overflow:hidden}
.lkn-tile:focus-visible{outline:2.5px solid var(--focus);outline-offset:2px}
.lkn.pick .lkn-tile{opacity:.32}
.lkn.pick .lkn-tile.same{opacity:1;box-shadow:0 0 0 2px var(--back),0 0 0 4px var(--fg)}
.lkn-sum{align-self:center;padding-left:6px;line-height:1.2}
.lkn-sum b{font-size:18px;font-weight:650;display:block}
.lkn-sum span{font-size:11.5px;color:var(--soft)}
.lkn-scroll{overflow-x:auto}
.lkn table{border-collapse:collapse;width:100%;margin:0;font-size:12px;table-layout:fixed;border:0}
.lkn th,.lkn td{text-align:left!important;padding:2px 8px 2px 0!important;border:0!important;
white-space:nowrap;overflow:hidden;text-overflow:ellipsis;vertical-align:baseline;background:transparent}
.lkn tr{background:transparent!important}
.lkn th{font-weight:500;font-size:11px;color:var(--soft)}
.lkn td{font-family:var(--mono);font-variant-numeric:tabular-nums}
.lkn col.p{width:6.6em}.lkn col.i{width:4.4em}.lkn col.u{width:5.6em}
.lkn td .t{display:inline-block}
.lkn td .d{color:var(--soft)}
.lkn td.in b{font-weight:700}
.lkn-hold{border-top:1px solid var(--line);margin-top:8px;padding-top:7px;font-size:12px}
.lkn summary:focus-visible,.lkn-hold input:focus-visible,.lkn-hold button:focus-visible{outline:2px solid var(--focus);outline-offset:2px}
.lkn-gauges{display:grid;grid-template-columns:repeat(3,minmax(0,1fr));gap:4px 14px;margin:6px 0 9px}
.lkn-gauge span{display:block;font-size:11px;color:var(--soft)}
.lkn-bar{height:7px;border:1px solid var(--soft);border-radius:4px;margin-top:3px;overflow:hidden}
.lkn-bar i{display:block;height:100%;background:var(--own);transition:width .4s}
.lkn-bar.none{border-style:dashed}
.lkn-caps{display:grid;grid-template-columns:repeat(auto-fill,minmax(128px,1fr));gap:3px;margin:5px 0 8px;padding:0}
.lkn-caps li{list-style:none;font:10.5px/1.5 var(--mono);padding:0 5px;border:1px solid var(--line);border-radius:4px;
color:var(--soft);white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkn-caps li.held{background:var(--own);border-color:var(--own);color:var(--ink)}
.lkn-caps li.gone{text-decoration:line-through;border-style:dashed;border-color:var(--soft)}
.lkn-ask{display:flex;gap:7px;align-items:center;margin-top:6px;flex-wrap:wrap}
.lkn-ask input{font:12px var(--mono);width:11em;margin-left:6px;padding:2px 6px;border:1px solid var(--soft);border-radius:5px;background:var(--back);color:var(--fg)}
.lkn-ask button{font:inherit;font-size:12px;padding:2px 10px;border:1px solid var(--soft);border-radius:5px;background:transparent;color:var(--fg);cursor:pointer}
.lkn-verdict{margin-top:5px;min-height:1.4em}
.lkn-verdict b.yes{color:#00694d}.lkn-verdict b.no{color:#a63c00}
:is(body[data-jp-theme-light="false"],body.vscode-dark) .lkn-verdict b.yes{color:#5fd3ae}:is(body[data-jp-theme-light="false"],body.vscode-dark) .lkn-verdict b.no{color:#ff9f66}
.lkn-chip{font:10.5px var(--jp-ui-font-family,system-ui,sans-serif);border:1px solid var(--vscode-charts-lines,var(--jp-border-color1,#b6bcc4));color:var(--soft);
border-radius:8px;padding:0 6px;margin-left:8px;white-space:nowrap}
.lkn-say{margin-top:10px;color:var(--soft);font-size:12.5px;min-height:2.9em;border-top:1px solid var(--line);padding-top:7px}
.lkn-say b{color:var(--fg)}
.lkn-warn{${WARNING};margin-bottom:10px}
.lkn-sr{${UNSEEN}}
@keyframes lkn-turn{0%{transform:rotateX(0)}50%{transform:rotateX(90deg)}50.1%{transform:rotateX(-90deg)}100%{transform:rotateX(0)}}
@keyframes lkn-ring{0%,60%{box-shadow:0 0 0 2px var(--back),0 0 0 4.5px var(--fg)}100%{box-shadow:0 0 0 2px transparent,0 0 0 4.5px transparent}}
.lkn-tile.turn{animation:lkn-turn .55s ease-in-out}
.lkn-tile.ring{animation:lkn-ring 3.2s ease-out}
@media (prefers-reduced-motion:reduce){.lkn-tile.turn{animation:none}.lkn svg>g{transition:none}}
`;
