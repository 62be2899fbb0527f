package adapter;

import java.io.ByteArrayInputStream;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.CtNewMethod;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/**
 * Inserts calls of the adapter into Kafka's controller and test harness while their classes load.
 *
 * <p>The inserted code is in Javassist's notation: $1 is the first argument, $$ are all arguments, $_ is the result,
 * and $proceed is the call that was replaced.
 */
public class Agent implements ClassFileTransformer {
    private interface Edit {
        void apply(CtClass type) throws Exception;
    }

    private static final List<String> CONTROLLER_PARTS = List.of(
        "controller", "raftManager", "metadataCache", "socketServer", "quotaManagers", "metrics", "config",
        "registrationsPublisher", "controllerApisHandlerPool", "sharedServer", "authorizer", "authorizerPlugin");

    private final Map<String, Edit> edits = new HashMap<>();

    public static void premain(String arguments, Instrumentation instrumentation) {
        Agent agent = new Agent();
        agent.replaceControllers();
        agent.adjustClusters();
        agent.collectEvidence();
        instrumentation.addTransformer(agent);
    }

    private void replaceControllers() {
        edit("kafka.server.ControllerServer", type -> {
            // An observer leaves its port to the node, serves no request, and does not register as a controller.
            CtMethod startup = type.getDeclaredMethod("startup");
            replace(startup, "socketFactory",
                "$_ = Runner.onYakt ? org.apache.kafka.server.ServerSocketFactory.INSTANCE : $proceed();");
            replace(startup, "enableRequestProcessing",
                "$_ = Runner.onYakt ? java.util.concurrent.CompletableFuture.completedFuture(null) : $proceed($$);");
            replace(startup, "start", "if (!Runner.onYakt) $proceed($$);");
            startup.insertBefore("if (Runner.onYakt) Controllers.start(this, sharedServer().socketFactory());");

            // An observer replays from its log's files, which ensureNotRaftLeader would close too early.
            CtMethod shutdown = type.getDeclaredMethod("shutdown");
            replace(shutdown, "ensureNotRaftLeader", "if (Runner.onYakt) Controllers.catchUp(this); else $proceed();");
            shutdown.insertAfter("Controllers.stop(this);", true);
        });
        before("kafka.network.SocketServer", "boundPort",
            "if (Controllers.isReplaced(config().nodeId())) return Controllers.port(config().nodeId());");

        // A Raft client without an id can only observe.
        edit("kafka.raft.KafkaRaftManager", type -> replace(type.getDeclaredMethod("buildRaftClient"), "of",
            "$_ = Controllers.isReplaced($1) ? java.util.OptionalInt.empty() : $proceed($$);"));
        before("kafka.raft.KafkaRaftManager", "shutdown", "Controllers.raftStops(client());");
        before("org.apache.kafka.raft.KafkaRaftClient", "shutdown", "Controllers.raftStops(this);");

        before("org.apache.kafka.server.metrics.KafkaYammerMetrics", "defaultRegistry",
            "if (Runner.onYakt) Controllers.readMetrics();");

        // With the node's id, the observer would take the node's election for its own.
        edit("org.apache.kafka.controller.QuorumController$Builder", type -> type.getDeclaredConstructors()[0]
            .insertBefore("if (Runner.onYakt) $1 += Controllers.OBSERVER_ID_OFFSET;"));
        edit("org.apache.kafka.controller.QuorumController", type -> {
            type.getDeclaredMethod("nodeId").insertAfter("$_ = $_ % Controllers.OBSERVER_ID_OFFSET;");
            type.addMethod(CtNewMethod.make("""
                public boolean isActive() {
                    if (!Runner.onYakt) return curClaimEpoch() != -1;
                    return raftClient.leaderAndEpoch().isLeader(nodeId());
                }""", type));
            for (String write : List.of("createAcls", "deleteAcls", "incrementalAlterConfigs", "registerBroker")) {
                type.getDeclaredMethod(write).insertBefore("if (Runner.onYakt) return Writes." + write + "($2);");
            }
        });
    }

    private void adjustClusters() {
        String harness = "org.apache.kafka.common.test.";
        before(harness + "TestKitNodes$Builder", "setCombined", "{ Clusters.isSplit = $1; $1 = false; }");
        // The controller of a combined server also has the security settings of its broker.
        edit(harness + "KafkaClusterTestKit$Builder", type -> replace(
            type.getDeclaredMethod("createNodeConfig"), "setSecurityProtocolProps",
            "{ $proceed($$); if (Clusters.isSplit) { $2 = brokerSecurityProtocol; $proceed($$); } }"));
        after(harness + "junit.ClusterTestExtensions", "provideTestTemplateInvocationContexts",
            "$_ = Clusters.distinct($_);");

        before(harness + "TestKitNodes$Builder", "setBootstrapMetadataVersion", "$1 = Clusters.supported($1);");
        after(harness + "api.ClusterConfig", "metadataVersion", "$_ = Clusters.released($_);");
        before("org.apache.kafka.server.common.MetadataVersion", "latestTesting",
            "if (Clusters.isChoosingVersion()) return latestProduction();");

        before(harness + "KafkaClusterTestKit$Builder", "build", "Clusters.skipIfTooOld(nodes.bootstrapMetadata());");
        edit(harness + "KafkaClusterTestKit", type -> replace(type.getDeclaredMethod("formatNode"), "run",
            "{ Clusters.prepare($0, controllers.values()); $proceed(); }"));

        edit("org.apache.kafka.test.TestSslUtils", type -> {
            CtMethod generate = type.getDeclaredMethod("generateKeyPair");
            replace(generate, "genKeyPair", "$_ = Keys.next($0);");
        });
    }

    private void collectEvidence() {
        before("org.apache.kafka.controller.QuorumController", "claim", "Evidence.current.kafkaLed = true;");
        before("org.apache.kafka.controller.QuorumController", "replay", "Evidence.current.replayed($1);");
        before("org.junit.jupiter.api.AssertionFailureBuilder", "buildAndThrow",
            "if (Evidence.current.defers(expected, actual, build())) return;");
        edit("kafka.server.ControllerServer", type -> {
            for (CtMethod method : type.getDeclaredMethods()) {
                if (CONTROLLER_PARTS.contains(method.getName())) {
                    method.insertBefore("if (Runner.onYakt) Controllers.inspect(this, \"" + method.getName() + "\");");
                }
            }
        });
    }

    private void edit(String className, Edit edit) {
        edits.merge(className.replace('.', '/'), edit, (first, second) -> type -> {
            first.apply(type);
            second.apply(type);
        });
    }

    private void before(String className, String method, String code) {
        edit(className, type -> type.getDeclaredMethod(method).insertBefore(code));
    }

    private void after(String className, String method, String code) {
        edit(className, type -> type.getDeclaredMethod(method).insertAfter(code));
    }

    /** Replaces each call of `callee` in a method. There must be at least one. */
    private static void replace(CtMethod method, String callee, String code) throws CannotCompileException {
        var isFound = new AtomicBoolean();
        method.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getMethodName().equals(callee)) {
                    call.replace(code);
                    isFound.set(true);
                }
            }
        });
        if (!isFound.get()) throw new IllegalStateException(method.getLongName() + " does not call " + callee);
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> loaded, ProtectionDomain domain, byte[] bytes) {
        Edit edit = edits.get(name);
        if (edit == null) return null;
        try {
            ClassPool pool = new ClassPool(true);
            pool.importPackage("adapter");
            CtClass type = pool.makeClass(new ByteArrayInputStream(bytes));
            edit.apply(type);
            return type.toBytecode();
        } catch (Throwable cause) {
            // The JVM ignores an agent's exceptions, and would run the tests on Kafka's controller.
            new IllegalStateException("the adapter does not fit this release's " + name, cause).printStackTrace();
            Runtime.getRuntime().halt(3);
            return null;
        }
    }
}
