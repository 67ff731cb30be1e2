// Colours come from JupyterLab's theme; green and red are Okabe and Ito's.
export const CSS = `
.lkx{display:flex;flex-direction:column;box-sizing:border-box;margin:4px 0;border:1px solid var(--jp-border-color1);border-radius:8px;overflow:hidden;background:var(--jp-layout-color1);color:var(--jp-ui-font-color1);font:13px/1.45 var(--jp-ui-font-family)}
.lkx.live{height:380px;min-height:150px;resize:vertical}
.lkx-head{flex:none;display:flex;align-items:center;gap:8px;padding:4px 8px 4px 10px;background:var(--jp-layout-color2)}
.lkx-dot{flex:none;width:10px;height:10px;border-radius:50%;box-sizing:border-box;border:2px solid var(--jp-ui-font-color2)}
.lkx-dot.running{background:#009E73;border-color:#009E73}
.lkx-dot.bad{border-color:#D55E00}
.lkx-title{font:600 12px var(--jp-code-font-family);overflow:hidden;text-overflow:ellipsis;white-space:nowrap}
.lkx-state{margin-left:auto;white-space:nowrap;color:var(--jp-ui-font-color2)}
.lkx button{flex:none;font:600 12px var(--jp-ui-font-family);color:var(--jp-ui-font-color1);background:var(--jp-layout-color1);border:1px solid var(--jp-border-color1);border-radius:6px;padding:2px 10px;cursor:pointer}
.lkx button:hover{background:var(--jp-layout-color3)}
.lkx button:focus-visible,.lkx-words:focus-visible{outline:2px solid var(--jp-brand-color1);outline-offset:-1px}
.lkx>.jp-Terminal{flex:1;min-width:0;min-height:0;border-top:1px solid var(--jp-border-color2)}
.lkx-words{max-height:360px;overflow:auto;padding:8px 12px;border-top:1px solid var(--jp-border-color2)}
.lkx-note{flex:none;padding:8px 12px;border-top:1px solid var(--jp-border-color2)}
.lkx-note code{display:block;margin:4px 0;padding:4px 8px;border:1px solid var(--jp-border-color2);border-radius:6px;background:none;white-space:pre-wrap;overflow-wrap:anywhere;user-select:all;font:12px/1.5 var(--jp-code-font-family)}
.lkx [hidden]{display:none!important}
`;
