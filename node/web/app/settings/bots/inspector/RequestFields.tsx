import { useMutation } from "@tanstack/react-query";
import { Plus } from "lucide-react";
import { useState } from "react";
import { errorMessage } from "@/data";
import { changeResources, errorsBelow, FieldGroup, fetchResourceList, ResourceField, uniqueName } from "@/forms";
import { t } from "@/i18n";
import { Button, Checkbox, Dialog, IconButton, Select, TextField } from "@/ui";
import { useEditor } from "../builder/store";
import { mapExpression, parseMap } from "../flow/expressions";
import { secretAliases, unusedIdentifier } from "../flow/model";
import { ExpressionField, ExpressionMap, type Notation } from "./ExpressionField";
import { AddButton, actionOf, type StepProps, TargetField } from "./fields";
import styles from "./Inspector.module.css";

/** A path in the response, such as `orders[0].status`. */
const RESPONSE_PATH: Notation = {
  toCode: (path) => (!path || path.startsWith("[") ? `answer${path}` : `answer.${path}`),
  parse: (code) => /^answer\b\.?([\w.[\]]*)$/.exec(code)?.[1],
};

/** Stores a secret at once, because a draft must never contain its value. */
function CredentialDialog({ title, onClose }: { title: string; onClose: (name?: string) => void }) {
  const [value, setValue] = useState("");
  const create = useMutation({
    async mutationFn() {
      const name = uniqueName(
        title,
        (await fetchResourceList("secret")).map((secret) => secret.name),
      );
      await changeResources([{ kind: "secret", name, resource: { value }, expected_version: 0 }]);
      onClose(name);
    },
  });
  return (
    <Dialog
      isOpen
      size="sm"
      title={t("bots.credential.new")}
      onOpenChange={() => onClose()}
      onSubmit={() => create.isPending || create.mutate()}
      footer={
        <Button type="submit" variant="primary" isPending={create.isPending}>
          {t("common.save")}
        </Button>
      }
    >
      <TextField
        label={t("bots.credential.value")}
        description={t("bots.credential.hint")}
        type="password"
        autoComplete="new-password"
        autoFocus
        isRequired
        errorMessage={create.error ? errorMessage(create.error) : undefined}
        value={value}
        onChange={(next) => {
          if (create.error) create.reset();
          setValue(next);
        }}
      />
    </Dialog>
  );
}

function CredentialField({ form, alias }: StepProps & { alias: string }) {
  const { draft, editFlow } = useEditor();
  const [isCreating, setCreating] = useState(false);
  const label = t("bots.credential", { alias });
  const choose = (name = "") => editFlow((flow) => ({ ...flow, secrets: { ...flow.secrets, [alias]: name } }));
  return (
    <FieldGroup label={label} errorMessage={errorsBelow(form.errors, `/secrets/${alias}`)[0]?.detail}>
      <div className={styles.row}>
        <ResourceField
          kind="secret"
          label={label}
          isLabelHidden
          isDisabled={!form.canEdit}
          value={draft.flow.secrets?.[alias]}
          onChange={choose}
        />
        {form.canEdit && (
          <IconButton
            icon={Plus}
            variant="secondary"
            label={t("bots.credential.new")}
            onPress={() => setCreating(true)}
          />
        )}
      </div>
      {isCreating && (
        <CredentialDialog
          title={`${draft.bot.flow} ${alias}`}
          onClose={(name) => {
            setCreating(false);
            if (name) choose(name);
          }}
        />
      )}
    </FieldGroup>
  );
}

function BodyField({ form }: StepProps) {
  const request = actionOf(form, "http_request");
  const body = request.at("body");
  const [edited, setEdited] = useState<Record<string, string>>({});
  const fields = mapExpression(edited) === body.value ? edited : parseMap(body.value ?? "");
  const label = t("bots.request.body");
  if (!fields)
    return <TextField label={label} multiline className={styles.code} {...request.text("body")} onChange={body.set} />;
  function set(next: Record<string, string>) {
    setEdited(next);
    body.set(mapExpression(next));
  }
  return (
    <FieldGroup label={label} isLabelHidden errorMessage={body.errors[0]?.detail}>
      <ExpressionMap label={label} addLabel={t("bots.request.addField")} form={{ ...body, value: fields, set }} />
    </FieldGroup>
  );
}

export function RequestFields({ form }: StepProps) {
  const { flow } = useEditor().draft;
  const request = actionOf(form, "http_request");
  const { body, headers, encoding = "json" } = request.value;
  const aliases = secretAliases(form.value);
  function addToken() {
    // Each request gets its own alias, so that one system's token is not sent to another by default.
    const alias = unusedIdentifier("token", [...flow.steps.flatMap(secretAliases), ...Object.keys(flow.secrets ?? {})]);
    request.patch({ headers: { ...headers, authorization: `'Bearer ' + secrets.${alias}` } });
  }
  return (
    <>
      <ExpressionField
        label="URL"
        multiline
        placeholder="https://shop.example/orders/{{ order }}"
        description={t("bots.request.url.hint")}
        {...request.field("url")}
      />
      <Select
        label={t("bots.request.method")}
        items={[
          { id: "get", label: "GET" },
          { id: "json", label: "POST (JSON)" },
          { id: "form", label: t("bots.request.form") },
        ]}
        isDisabled={!form.canEdit}
        value={body == null ? "get" : encoding}
        onChange={(id) => request.patch(id === "get" ? { body: undefined } : { body: body ?? "{}", encoding: id })}
      />
      {body != null && <BodyField form={form} />}
      {aliases.map((alias) => (
        <CredentialField key={alias} form={form} alias={alias} />
      ))}
      {form.canEdit && !aliases.length && <AddButton label={t("bots.request.addToken")} onPress={addToken} />}
      <ExpressionMap
        label={t("bots.request.response")}
        addLabel={t("bots.variable.add")}
        valueLabel={t("bots.request.path")}
        notation={RESPONSE_PATH}
        form={request.at("set")}
      />
      {request.value.set && (
        <Checkbox description={t("bots.request.vouch")} {...request.flag("vouch")}>
          {t("bots.vouch")}
        </Checkbox>
      )}
      <TargetField form={form} pointer="/next" />
      <TargetField form={form} pointer="/http_request/on_failure" />
    </>
  );
}

export function RequestDetails({ form }: StepProps) {
  return (
    <ExpressionMap
      label={t("bots.request.headers")}
      description={t("bots.request.headers.hint")}
      addLabel={t("bots.request.addHeader")}
      form={actionOf(form, "http_request").at("headers")}
    />
  );
}
