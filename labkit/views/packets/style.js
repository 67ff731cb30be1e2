// The style sheet of the packets view and the overlay view.

import { THEME, WARNING } from "../common/base.js";

export const CSS = `
.lkpk{${THEME};--lost:#D55E00;padding:4px 2px 8px}
.lkpk *{box-sizing:border-box}
.lkpk-head{display:flex;flex-wrap:wrap;align-items:center;gap:4px 12px;margin:2px 0 8px}
.lkpk-title{font-size:16px;font-weight:650;display:flex;align-items:center;gap:9px;overflow-wrap:anywhere}
.lkpk-live{width:9px;height:9px;border-radius:50%;border:2px solid var(--soft);flex:none}
.lkpk-live.on{background:#009E73;border-color:#009E73}
.lkpk-facts{color:var(--soft);font-size:12.5px;display:flex;gap:4px 14px;flex-wrap:wrap;margin-left:auto}
.lkpk button{font:inherit;font-size:12.5px;font-weight:600;color:var(--fg);background:var(--back);border:1px solid var(--soft);border-radius:7px;padding:3px 12px;cursor:pointer}
.lkpk button:focus-visible,.lkpk-list:focus-visible,.lkpk-steps:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lkpk-list{max-height:148px;overflow:auto;border:1px solid var(--line);border-radius:9px;padding:3px 0;margin-bottom:10px;background:var(--back)}
.lkpk-one{display:grid;grid-template-columns:5.6em minmax(0,1fr) auto;gap:0 10px;padding:1px 10px;cursor:pointer;font:12px/1.6 var(--mono);border-left:3px solid transparent}
.lkpk-one span{white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkpk-one .t,.lkpk-one .m{color:var(--soft)}.lkpk-one .m{font-family:var(--jp-ui-font-family,system-ui,sans-serif)}
.lkpk-one.lost .m{color:var(--lost);font-weight:600}
.lkpk-one[aria-selected=true]{background:var(--panel);border-left-color:var(--focus);font-weight:650}
.lkpk-what{font-size:14px;font-weight:650;overflow-wrap:anywhere}
.lkpk-end{margin:1px 0 6px}.lkpk-end.lost{color:var(--lost);font-weight:600}
.lkpk-way svg{--fg:inherit;display:block;width:100%;max-width:940px;height:auto}
.lkpk-way .lkpk-pk{transition:transform .38s ease-in-out}
@media (prefers-reduced-motion:reduce){.lkpk-way .lkpk-pk{transition:none}}
.lkpk-scroll{overflow-x:auto}
.lkpk-table{max-height:230px;overflow:auto;position:relative}
.lkpk-table thead{position:sticky;top:0;background:var(--back)}
.lkpk-list:has(~.lkpk-table){max-height:86px}
.lkpk table.lkpk-steps{border-collapse:separate;border-spacing:0 3px;width:100%;min-width:760px;font-size:12px;margin:0}
.lkpk-steps th{color:var(--soft);font-weight:400;text-align:left!important;padding:0 8px!important;background:none!important;border:0!important}
.lkpk-steps tbody tr{cursor:pointer;background:var(--panel)!important}
.lkpk-steps td{padding:3px 8px!important;text-align:left!important;border:solid var(--line);border-width:1px 0;white-space:nowrap;vertical-align:top;color:var(--fg)}
.lkpk-steps td:first-child{border-left-width:1px;border-radius:7px 0 0 7px;font-weight:650}.lkpk-steps td:last-child{border-right-width:1px;border-radius:0 7px 7px 0}
.lkpk-steps td.h{font-family:var(--mono);font-size:11.5px}
.lkpk-steps tr[aria-current] td{border-color:var(--focus);border-width:2px 0}.lkpk-steps tr[aria-current] td:first-child{border-left-width:2px}.lkpk-steps tr[aria-current] td:last-child{border-right-width:2px}
.lkpk-steps tr.lost td{border-color:var(--lost)}.lkpk-steps tr.lost td:first-child{color:var(--lost)}
.lkpk-steps tr.turn{background:none!important;cursor:default}.lkpk-steps tr.turn td{border:0;font-weight:650;padding-top:8px!important}
.lkpk mark{background:#E69F00;color:#111;border-radius:4px;padding:0 4px;margin:0 -4px}
.lkpk-old{display:block;color:var(--soft);text-decoration:line-through}
.lkpk-steps tr.rules{background:none!important;cursor:default}.lkpk-steps tr.rules td{border:0;white-space:normal;padding-top:0!important}
.lkpk-rules{list-style:none;margin:0!important;padding:0!important;font-size:12px}
.lkpk-rules li{margin:0 0 3px;display:grid;grid-template-columns:6.6em minmax(0,1fr);gap:0 8px}.lkpk-rules b{font-weight:400;color:var(--soft)}.lkpk-rules code{font:11px var(--mono)!important;background:none!important;padding:0!important;color:var(--soft)!important;overflow-wrap:anywhere}
.lkpk-rules .drop b,.lkpk-rules .drop code{color:inherit!important}
.lkpk-rules li.drop{color:var(--lost);font-weight:600}
.lkpk-ladder{cursor:pointer}.lkpk-ladder svg{--fg:inherit;display:block;width:100%;min-width:760px;max-width:940px;height:auto}
.lkpk-ladder:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lkpk-ladder g[aria-current]>rect:first-child{stroke:var(--focus);stroke-width:3}
.lkpk .lk-stage>g{transition:transform .6s ease-in-out,opacity .5s}
.lkpk .lk-stage>[data-key=outer]{transition-delay:.35s}
.lkpk .lk-stage>[data-key=halo]{transition:none}
@media (prefers-reduced-motion:reduce){.lkpk .lk-stage>g{transition:none!important}}
.lkpk-overlay{max-width:940px}.lkpk-overlay .lkpk-say{font-size:14.5px;min-height:3.1em}
.lkpk summary{cursor:pointer;width:fit-content;padding:3px 0}
.lkpk-warn{${WARNING}}
.lkpk-none{color:var(--soft);padding:10px 2px}
`;
