import { createRoot } from "react-dom/client";

createRoot(document.getElementById("root")).render(<p>React answers</p>);
