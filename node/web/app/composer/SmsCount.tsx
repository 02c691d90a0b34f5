import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useDebounced } from "@/conversation/useDebounced";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";

/** Shows how many SMS segments a text takes. */
export function SmsCount({ text: input }: { text: string }) {
  const text = useDebounced(input.trim());
  const { data } = useQuery({
    queryKey: ["sms-segments", text],
    queryFn: () => unwrap(api.POST("/v1/sms/segments", { body: { text } })),
    enabled: text !== "",
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  return input && data ? <span>{t("composer.sms", { ...data })}</span> : null;
}
