import { useQuery } from "@tanstack/react-query";
import { api, unwrap } from "@/data";
import { CopyField, Loaded } from "@/forms";
import { apiLanguage, t } from "@/i18n";
import { Banner, Button, Dialog, formatDate } from "@/ui";
import { failureText, useChange } from "./queries";

const PATH = "/v1/workforce/me/calendar";

export function CalendarDialog({ onClose }: { onClose: () => void }) {
  const current = useQuery({
    queryKey: ["workforce", "me", "calendar"],
    queryFn: () => unwrap(api.GET(PATH)),
    gcTime: 0,
  });
  const create = useChange(() => unwrap(api.POST(PATH, { body: { language: apiLanguage } })));
  const revoke = useChange(() => unwrap(api.DELETE(PATH)), create.reset);
  const url = create.data?.url && new URL(create.data.url, location.origin).href;
  const error = create.error ?? revoke.error;
  const exists = current.data?.created_at_ms != null;
  const footer = current.data && (
    <>
      {exists && (
        <Button isPending={revoke.isPending} onPress={() => revoke.mutate()}>
          {t("shifts.calendar.revoke")}
        </Button>
      )}
      <Button
        variant="primary"
        isPending={create.isPending}
        onPress={() => (url ? window.open(url.replace(/^https?/, "webcal")) : create.mutate())}
      >
        {t(url ? "shifts.calendar.open" : exists ? "shifts.calendar.replace" : "shifts.calendar.create")}
      </Button>
    </>
  );
  return (
    <Dialog
      isOpen
      title={t("shifts.calendar")}
      description={t("shifts.calendar.hint")}
      onOpenChange={onClose}
      footer={footer}
    >
      <Loaded query={current}>
        {({ created_at_ms }) =>
          url ? (
            <CopyField label={t("shifts.calendar.link")} value={url} description={t("shifts.calendar.secret")} />
          ) : (
            created_at_ms != null && <Banner>{t("shifts.calendar.exists", { date: formatDate(created_at_ms) })}</Banner>
          )
        }
      </Loaded>
      {error && <Banner tone="danger">{failureText(error)}</Banner>}
    </Dialog>
  );
}
