import { Copy } from "lucide-react";
import { t } from "@/i18n";
import { IconButton } from "./Button";
import { toast } from "./Toast";

/** Copies text and reports the result in a toast. Browsers refuse on pages that are not served over HTTPS. */
export async function copyText(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    toast.success(t("common.copied"));
  } catch {
    toast.error(t("ui.copyFailed"));
  }
}

export function CopyButton({ text, label = t("common.copy") }: { text: string; label?: string }) {
  return <IconButton icon={Copy} size="sm" label={label} onPress={() => copyText(text)} />;
}
