import { useQuery } from "@tanstack/react-query";
import { PhoneOff } from "lucide-react";
import { useState } from "react";
import { api, nextStep, unwrap } from "@/data";
import { t } from "@/i18n";
import { Card, EmptyState, ErrorState, Form, PageHeader, SkeletonRows, TextField, usePageTitle } from "@/ui";
import { useCallForm } from "./CallButton";
import { CampaignCard } from "./CampaignCard";
import { useCallerIds } from "./callerIds";
import styles from "./Outbound.module.css";

export { CallButton } from "./CallButton";

export function DialerPage() {
  usePageTitle(t("dialer.title"));
  const callerIds = useCallerIds();
  const { data, error, refetch } = useQuery({
    queryKey: ["dialer"],
    queryFn: async () => (await unwrap(api.GET("/v1/call-campaigns"))).items,
    staleTime: 0,
    refetchInterval: ({ state }) => (state.data?.some(({ call }) => call && !call.ended) ? 1000 : 15_000),
  });
  return (
    <div className={styles.page}>
      <PageHeader title={t("dialer.title")} />
      {callerIds?.length === 0 ? (
        <EmptyState
          icon={PhoneOff}
          title={t("dialer.unavailable")}
          description={t("dialer.error.outbound_unavailable", { next: nextStep() })}
        />
      ) : (
        <div className={styles.columns}>
          <NewCall />
          <div className={styles.stack}>
            {data?.map((campaign) => (
              <CampaignCard key={campaign.name} campaign={campaign} refresh={refetch} />
            ))}
            {data?.length === 0 && <Card title={t("dialer.noCampaigns")} description={t("dialer.noCampaigns.hint")} />}
            {!data &&
              (error ? (
                <ErrorState title={t("dialer.loadFailed")} error={error} onRetry={refetch} />
              ) : (
                <SkeletonRows count={2} />
              ))}
          </div>
        </div>
      )}
    </div>
  );
}

function NewCall() {
  const [number, setNumber] = useState("");
  const { fields, button, submit } = useCallForm(number);
  return (
    <Card title={t("dialer.newCall")}>
      <Form onSubmit={submit}>
        <TextField
          type="tel"
          autoComplete="off"
          maxLength={64}
          label={t("dialer.number")}
          value={number}
          onChange={setNumber}
        />
        {fields}
        {button}
      </Form>
    </Card>
  );
}
