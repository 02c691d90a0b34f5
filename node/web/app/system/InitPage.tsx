import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { errorMessage, unwrap } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Card, Form, TextField } from "@/ui";
import { operator, refreshAll } from "./api";
import { Heading } from "./parts";

/** Does what `kaiwa cluster init` does, on a node that belongs to no cluster. */
export function InitPage({ node }: { node: number }) {
  const [members, setMembers] = useState("");
  const [shards, setShards] = useState("");
  const lines = members
    .trim()
    .split(/\s*\n\s*/)
    .map((line) => /^(\d+)\s*=\s*(\S+)$/.exec(line));
  const { mutate, isPending, error } = useMutation({
    mutationFn: () => {
      const nodes = lines.map((line) => ({ id: Number(line?.[1]), address: line?.[2] ?? "" }));
      return unwrap(
        operator.POST("/v1/admin/cluster/init", { body: { nodes, shards: shards ? Number(shards) : null } }),
      );
    },
    onSuccess: refreshAll,
  });
  return (
    <>
      <Heading title={t("system.init")} description={t("system.init.hint")} />
      <Card>
        <Form
          onSubmit={(event) => {
            event.preventDefault();
            mutate();
          }}
        >
          <TextField
            multiline
            rows={3}
            label={t("system.nodes")}
            description={t("system.init.nodes")}
            placeholder={`${node}=10.0.0.1:7000`}
            validate={() => (lines.every(Boolean) ? null : t("system.init.invalid"))}
            value={members}
            onChange={setMembers}
          />
          <TextField
            inputMode="numeric"
            pattern="\d*"
            label={t("system.shards")}
            description={t("system.init.shards")}
            value={shards}
            onChange={setShards}
          />
          {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
          <div>
            <Button type="submit" variant="primary" isPending={isPending}>
              {t("system.init.submit")}
            </Button>
          </div>
        </Form>
      </Card>
    </>
  );
}
