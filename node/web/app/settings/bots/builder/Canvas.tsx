import "@xyflow/react/dist/base.css";
import { Background, MarkerType, type OnConnectEnd, type OnNodesChange, ReactFlow } from "@xyflow/react";
import { type KeyboardEvent, useEffect, useMemo, useRef, useState } from "react";
import { t } from "@/i18n";
import { connect, mapSteps } from "../flow/edits";
import { stepTitle } from "../flow/labels";
import { arrange, layoutKey } from "../flow/layout";
import { findStep, type Port, START, UNCONNECTED } from "../flow/model";
import type { Problem } from "../flow/problem";
import styles from "./Canvas.module.css";
import { Connection, type ConnectionEdge } from "./Connection";
import { StepCard, type StepNode } from "./StepCard";
import { useEditor } from "./store";
import { Toolbars } from "./Toolbars";
import { useCamera } from "./useCamera";

const NODE_TYPES = { step: StepCard };
const EDGE_TYPES = { connection: Connection };
const ARROW = { type: MarkerType.Arrow, width: 14, height: 14, strokeWidth: 1.5 };

/** Returns the name of the step that contains an element. */
const stepAt = (element: Element | null) => element?.closest<HTMLElement>(".react-flow__node")?.dataset.id;

export function Canvas({ problems }: { problems: Problem[] }) {
  const { draft, selected, canEdit, tab, trail, focus, select, editFlow, remove } = useEditor();
  const { flow } = draft;
  const root = useRef<HTMLElement>(null);
  const [selectedPort, selectPort] = useState<Port>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: typing a message must not compute the layout again.
  const placements = useMemo(() => arrange(flow), [layoutKey(flow)]);
  const reveal = useCamera(placements, (tab === "test" && trail.at(-1)) || selected);

  useEffect(() => {
    if (focus?.on !== "canvas") return;
    root.current?.querySelector<HTMLElement>(`[data-id="${CSS.escape(selected)}"]`)?.focus({ preventScroll: true });
  }, [focus, selected]);

  const nodes = [...placements].map(([id, { box, links }]): StepNode => {
    const { x, y, ...size } = box;
    const step = findStep(flow, id);
    const problem = problems.find((problem) => problem.step === id);
    return {
      id,
      type: "step",
      position: { x, y },
      ...size,
      measured: size,
      data: { step, links, problem: problem?.detail, isWarning: problem?.isWarning },
      selected: tab === "edit" && id === selected && !selectedPort,
      draggable: canEdit && id !== START,
      ariaLabel: step ? stepTitle(step, flow.voice) : t("bots.start"),
      domAttributes: {
        "aria-roledescription": t("bots.step"),
        "aria-current": tab === "test" && trail.at(-1) === id ? "step" : undefined,
      },
    };
  });

  const edges = useMemo(() => {
    const passed = tab === "test" ? [START, ...trail] : [];
    return [...placements].flatMap(([source, { links }]) =>
      links
        .filter(({ target, isLoop }) => target && !isLoop)
        .map(
          ({ pointer, target, runs }): ConnectionEdge => ({
            id: `${source}${pointer}`,
            type: "connection",
            source,
            sourceHandle: pointer,
            target,
            data: { runs },
            markerEnd: ARROW,
            selected: selectedPort?.step === source && selectedPort.pointer === pointer,
            className: passed.some((name, at) => name === source && passed[at + 1] === target)
              ? styles.passed
              : undefined,
            // The output's button names the target.
            domAttributes: { "aria-hidden": true },
          }),
        ),
    );
  }, [placements, selectedPort, tab, trail]);

  const move: OnNodesChange<StepNode> = (changes) => {
    for (const { id, position } of changes.getByType("position")) {
      const place = (name: string) => {
        const point = (name === id && position) || placements.get(name)?.box;
        return point && { x: Math.round(point.x), y: Math.round(point.y) };
      };
      editFlow((flow) => mapSteps(flow, (step) => ({ ...step, position: place(step.name) })), `move ${id}`);
    }
  };

  // A connection may be dropped anywhere on a step, not only on its handle.
  const drop: OnConnectEnd = (event, { fromHandle, toNode }) => {
    const point = "changedTouches" in event ? event.changedTouches[0] : event;
    const target = (point && stepAt(document.elementFromPoint(point.clientX, point.clientY))) ?? toNode?.id;
    if (!fromHandle?.id || !target || target === START || target === fromHandle.nodeId) return;
    const port = { step: fromHandle.nodeId, pointer: fromHandle.id };
    editFlow((flow) => connect(flow, port, target));
  };

  function onKeyDown(event: KeyboardEvent) {
    const element = event.target as Element;
    const step = element.matches(".react-flow__node") && stepAt(element);
    const deletes = event.key === "Delete" || event.key === "Backspace";
    if (step && deletes) remove(step);
    else if (step && event.key === "Enter") select(step, "inspector");
    else if (step && event.key === " ") select(step);
    else if (selectedPort && deletes) editFlow((flow) => connect(flow, selectedPort, UNCONNECTED));
    else return;
    selectPort(undefined);
    event.preventDefault();
  }

  return (
    <section ref={root} aria-label={t("bots.canvas")} className={styles.canvas}>
      <ReactFlow
        nodes={nodes}
        edges={edges}
        nodeTypes={NODE_TYPES}
        edgeTypes={EDGE_TYPES}
        tabIndex={-1}
        minZoom={0.1}
        maxZoom={1.5}
        panOnScroll
        zIndexMode="manual"
        zoomOnDoubleClick={false}
        nodeDragThreshold={6}
        nodesConnectable={canEdit}
        connectOnClick={false}
        edgesFocusable={false}
        autoPanOnNodeFocus={false}
        deleteKeyCode={null}
        selectionKeyCode={null}
        multiSelectionKeyCode={null}
        panActivationKeyCode={null}
        defaultMarkerColor={null}
        ariaLabelConfig={{
          "node.a11yDescription.default": t("bots.keyboard"),
          "node.a11yDescription.keyboardDisabled": t("bots.keyboard"),
          "node.a11yDescription.ariaLiveMessage": ({ x, y }) => t("bots.moved", { x, y }),
        }}
        onNodesChange={move}
        onConnectEnd={drop}
        onKeyDown={onKeyDown}
        onFocus={({ target }) => target.matches(":focus-visible") && reveal(stepAt(target))}
        onBlur={() => selectPort(undefined)}
        onNodeClick={(_, { id }) => select(id)}
        onNodeDoubleClick={(_, { id }) => select(id, "inspector")}
        onNodeDragStart={(_, { id }) => select(id)}
        onEdgeClick={(event, { source, sourceHandle }) => {
          event.currentTarget.closest<HTMLElement>(".react-flow")?.focus();
          selectPort({ step: source, pointer: sourceHandle ?? "" });
        }}
        onPaneClick={() => selectPort(undefined)}
      >
        <Background gap={20} size={1.5} />
        <Toolbars problems={problems} />
      </ReactFlow>
    </section>
  );
}
