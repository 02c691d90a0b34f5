import { namedChoices, useDirectory, useResources, useSession } from "@/data";
import { Avatar } from "@/ui";
import { ChoiceField, ChoicesField, type ManyProps, type OneProps } from "./ChoiceField";
import { type Kind, useResourceList } from "./resources";

const useTeams = () => namedChoices("team", useDirectory().data?.teams);
const useQueues = () => useDirectory().data?.queues.map(({ queue, name }) => ({ id: queue, label: name })) ?? [];

function useAgents() {
  return (useDirectory().data?.agents ?? []).map(({ agent, name, bot }) => ({
    id: agent,
    label: name,
    leading: <Avatar name={name} size="xs" kind={bot ? "bot" : "person"} />,
  }));
}

export const QueueField = (props: OneProps) => <ChoiceField {...props} items={useQueues()} />;
export const AgentField = (props: OneProps) => <ChoiceField {...props} items={useAgents()} />;
export const AgentsField = (props: ManyProps) => <ChoicesField {...props} items={useAgents()} />;
export const TeamField = (props: OneProps) => <ChoiceField {...props} items={useTeams()} />;
export const TeamsField = (props: ManyProps) => <ChoicesField {...props} items={useTeams()} />;

/** Offers a member whom teams limit only the queues that they can save. */
export function QueuesField(props: ManyProps) {
  const { queues: own } = useSession();
  const items = useQueues().filter(({ id }) => !own || own.includes(id) || props.value?.includes(id));
  return <ChoicesField {...props} items={items} />;
}

export function TagsField(props: ManyProps & { allowsCustom?: boolean }) {
  useDirectory();
  const tags = useResources("tag").data?.filter(({ resource }) => !resource.archived);
  return <ChoicesField {...props} items={namedChoices("tag", tags)} />;
}

/** Chooses a resource by name. */
export function ResourceField({ kind, ...props }: OneProps & { kind: Kind }) {
  return <ChoiceField {...props} items={namedChoices(kind, useResourceList(kind).data)} />;
}
