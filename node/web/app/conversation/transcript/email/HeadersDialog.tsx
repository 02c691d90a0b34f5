import { useQuery } from "@tanstack/react-query";
import { Copy } from "lucide-react";
import { apiFetch } from "@/data";
import { t } from "@/i18n";
import { Button, copyText, Dialog, ErrorState, SkeletonRows, TextField } from "@/ui";

/** Mail servers limit the headers to less than this, so an email's attachments need not be fetched. */
const HEADERS_MAX_BYTES = 256 * 1024;

async function fetchHeaders(file: string): Promise<string> {
  const response = await apiFetch(`/v1/files/${file}`, { headers: { range: `bytes=0-${HEADERS_MAX_BYTES - 1}` } });
  return (await response.text()).split(/\r?\n\r?\n/, 1)[0] ?? "";
}

/** The headers of an email as they were received. `file` is its stored original. */
export function HeadersDialog({ file, onClose }: { file: string; onClose: () => void }) {
  // A redaction deletes the original, so it is not kept.
  const { data, error, refetch } = useQuery({
    queryKey: ["email-headers", file],
    queryFn: () => fetchHeaders(file),
    staleTime: Infinity,
    gcTime: 0,
  });
  const footer = (
    <Button icon={Copy} isDisabled={!data} onPress={() => copyText(data ?? "")}>
      {t("common.copy")}
    </Button>
  );
  return (
    <Dialog isOpen size="lg" title={t("email.headers.title")} footer={footer} onOpenChange={onClose}>
      {data !== undefined ? (
        <TextField multiline isReadOnly rows={18} label={t("email.headers.label")} value={data} />
      ) : error ? (
        <ErrorState compact error={error} onRetry={refetch} />
      ) : (
        <SkeletonRows count={3} />
      )}
    </Dialog>
  );
}
