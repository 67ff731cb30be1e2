import { QueryClient, QueryClientProvider } from "@tanstack/react-query";
import { createRoot } from "react-dom/client";

const place: HTMLElement = document.getElementById("root")!;
createRoot(place).render(
  <QueryClientProvider client={new QueryClient()}>
    <h1>Scoped packages answer</h1>
  </QueryClientProvider>,
);
