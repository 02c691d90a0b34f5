// A build keeps only the messages that the first load uses. See `deferMessages` in `scripts/vite-plugins.ts`.
export { default } from "./index";
