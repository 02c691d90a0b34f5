export { IntradayPage } from "./IntradayPage";
export { WallboardPage } from "./WallboardPage";
