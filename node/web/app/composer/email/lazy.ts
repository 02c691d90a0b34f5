import { lazyPage } from "@/navigation/lazyPage";

export const SignatureDialog = lazyPage(() => import("./SignatureDialog"), "SignatureDialog");
