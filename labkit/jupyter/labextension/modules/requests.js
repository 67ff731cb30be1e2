// Requests to labkit's routes in the Jupyter server.

// Returns a function that calls a route: with GET, or with `method` if there is a body. Its errors have a `status`.
export async function connect(loadShared) {
  const { ServerConnection } = await loadShared("@jupyterlab/services");
  const settings = ServerConnection.makeSettings();
  return async (route, path, body, method = "POST") => {
    const url = `${settings.baseUrl}labkit/api/${route}?${new URLSearchParams({ path })}`;
    const init = body ? { method, body: JSON.stringify(body), keepalive: method === "PUT" } : {};
    const response = await ServerConnection.makeRequest(url, init, settings).catch(() => {
      throw new Error("the Jupyter server does not answer");
    });
    if (response.ok) return response.json();
    const { status } = response;
    const { message } = await response.json().catch(() => ({}));
    throw Object.assign(new Error(message ?? `the Jupyter server answered ${status}`), { status });
  };
}
