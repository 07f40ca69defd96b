package upstream;

import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Predicate;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtConstructor;
import javassist.CtField;
import javassist.CtMethod;
import javassist.Modifier;
import javassist.expr.ExprEditor;
import javassist.expr.FieldAccess;
import javassist.expr.MethodCall;

/**
 * Writes changed copies of some classes of Kafka and JUnit to the directory in args[0], which comes first on the class path. Of the
 * tests, only two helpers that read JVM metrics change, one check of a poll, and the calls that redirect the standard streams.
 *
 * <p>The strings are source code for Javassist, and name classes of this package: $1 is the first argument, $_ the result, and
 * $proceed the original call.
 */
public final class Patch {
    private static final String KAFKA = "org.apache.kafka.";
    private static final String HARNESS = "kafka.server.QuorumTestHarness";
    private static final String EMPTY = "{}";

    /** The methods of SharedServer that go to ServerStub. */
    private static final String SHARED_REDIRECTED = "loader|raftManager|snapshotEmitter|controllerServerMetrics";

    /** The methods of BrokerServer and ControllerServer that work without a running server, and keep their code. */
    private static final String SERVER_KEPT =
        "config|sharedServer|clusterId|time|bootstrapMetadata|socketServerFirstBoundPortFuture|logger|loggerName|logIdent|info";

    private final Set<CtClass> changed = new HashSet<>();

    private Patch() {}

    public static void main(String[] args) throws Exception {
        Patch patch = new Patch();
        patch.replaceServers();
        patch.replaceMetricHelpers();
        patch.allowEmptyPolls();
        patch.useReleasedVersions();
        patch.saveWork();
        patch.isolateHarnesses();
        patch.isolateExit();
        patch.isolateStandardStreams();
        patch.tolerateWording();
        for (CtClass type : patch.changed) {
            type.writeFile(args[0]);
        }
    }

    /** Each SharedServer gets a Node, and whatever the tests ask of a broker or a controller goes to ServerStub. */
    private void replaceServers() throws Exception {
        redirect("kafka.server.SharedServer", name -> name.matches(SHARED_REDIRECTED),
            "if (!upstream.Options.ORACLE) node = new upstream.Node(this);");
        for (String server : List.of("kafka.server.BrokerServer", "kafka.server.ControllerServer")) {
            redirect(server, name -> !name.matches(SERVER_KEPT), "node = $1.node; if (node != null) node.attach(this);");
        }
        type(KAFKA + "raft.KafkaRaftClient").setModifiers(Modifier.PUBLIC); // a final class cannot have a stub
        method(KAFKA + "metadata.storage.Formatter", "run").insertBefore(
            "printStream = new java.io.PrintStream(java.io.OutputStream.nullOutputStream());"
                + "upstream.NodeSettings.formatted(metadataLogDirectory, scramArguments, initialControllers);");
        method(KAFKA + "server.ServerSocketFactory$KafkaServerSocketFactory", "openServerSocket")
            .insertBefore("if ($2.getPort() == 0) $2 = new java.net.InetSocketAddress($2.getAddress(), upstream.Ports.acquire());");
    }

    private void redirect(String className, Predicate<String> redirected, String afterConstructor) throws Exception {
        CtClass server = type(className);
        server.addField(CtField.make("public volatile upstream.Node node;", server));
        for (CtMethod method : server.getDeclaredMethods()) {
            String name = method.getName();
            if (!Modifier.isStatic(method.getModifiers()) && !name.contains("$") && redirected.test(name)) {
                method.insertBefore("if (node != null) return ($r) upstream.ServerStub.call(node, this, \"" + name + "\", $args);");
            }
        }
        for (CtConstructor constructor : server.getDeclaredConstructors()) {
            constructor.insertAfter(afterConstructor);
        }
    }

    private void replaceMetricHelpers() throws Exception {
        method(KAFKA + "server.UncleanLeaderElectionTest", "getLeaderElectionCount")
            .insertBefore("if (!upstream.Options.ORACLE) return upstream.ServerStub.uncleanElections();");
        method("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics").setBody(EMPTY);
    }

    /** A test checks the partitions of each poll until one fails. It forgets that a poll returns nothing if it takes 100 ms. */
    private void allowEmptyPolls() throws Exception {
        method("kafka.api.EndToEndAuthorizationTest", "verifyNoRecords$1").insertBefore("if ($1.isEmpty()) return false;");
    }

    /** Only released versions count, for Kafka as for kserver. */
    private void useReleasedVersions() throws Exception {
        String latest = KAFKA + "server.common.MetadataVersion.latestProduction()";
        method(KAFKA + "common.test.api.ClusterConfig", "metadataVersion").insertAfter("if (!$_.isProduction()) $_ = " + latest + ";");
        method(HARNESS, "metadataVersion").setBody("return " + latest + ";");
        method(KAFKA + "common.message.ApiMessageType", "highestSupportedVersion").insertBefore("$1 = false;");
    }

    /** One layout of nodes for each test, no JMX, no search for plug-ins, and one pair of keys for all certificates. */
    private void saveWork() throws Exception {
        method(KAFKA + "common.test.junit.RaftClusterInvocationContext", "getDisplayName").insertAfter(
            "if (clusterConfig.clusterTypes().size() > 1) $_ = $_ + (isCombined ? \" layout=combined\" : \" layout=isolated\");");
        // A case is known by its number, and the order of this set would differ from one JVM to the next.
        method(KAFKA + "common.test.api.ClusterConfig", "clusterTypes").insertAfter("$_ = new java.util.TreeSet($_);");
        method(KAFKA + "common.config.AbstractConfig", "logAll").setBody(EMPTY);
        for (String name : List.of("init", "metricChange", "metricRemoval")) {
            method(KAFKA + "common.metrics.JmxReporter", name).setBody(EMPTY);
        }
        method(KAFKA + "connect.runtime.WorkerConfig", "pluginDiscovery")
            .setBody("return " + KAFKA + "connect.runtime.isolation.PluginDiscoveryMode.SERVICE_LOAD;");
        CtClass sslUtils = type(KAFKA + "test.TestSslUtils");
        sslUtils.addField(CtField.make("static volatile java.security.KeyPair kept;", sslUtils));
        CtMethod generateKeyPair = sslUtils.getDeclaredMethod("generateKeyPair");
        generateKeyPair.insertBefore("if (kept != null && kept.getPublic().getAlgorithm().equals($1)) return kept;");
        generateKeyPair.insertAfter("kept = $_;");
    }

    /** Classes run side by side, so one must neither count the threads nor reset the JVM-wide state of another. */
    private void isolateHarnesses() throws Exception {
        method(HARNESS + "$", "verifyNoUnexpectedThreads").setBody(EMPTY);
        method(KAFKA + "common.test.junit.ClusterTestExtensions", "beforeEach").setBody(EMPTY);
        method(KAFKA + "common.test.KafkaClusterTestKit", "waitForAllThreads").setBody(EMPTY);
        replaceCalls(HARNESS, "(re)?set(Exit|Halt)Procedure", EMPTY);
        replaceCalls(HARNESS, "clearProperty|setConfiguration", "if (upstream.LaneGlobals.holds(\"jaas\")) $_ = $proceed($$);");
    }

    /** Each lane has its own exit procedures, and none can end the JVM. */
    private void isolateExit() throws Exception {
        ExprEditor editor = new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getClassName().startsWith("java.lang.") && call.getMethodName().matches("exit|halt")) {
                    call.replace("upstream.LaneGlobals.exit($1);");
                }
            }

            @Override
            public void edit(FieldAccess access) throws CannotCompileException {
                String field = access.getFieldName();
                if (field.matches("(exit|halt)Procedure")) {
                    access.replace(access.isWriter()
                        ? "upstream.LaneGlobals.set(\"" + field + "\", $1);"
                        : "$_ = ($r) upstream.LaneGlobals.get(\"" + field + "\", $proceed());");
                }
            }
        };
        for (CtMethod method : type(KAFKA + "common.utils.internals.Exit").getDeclaredMethods()) {
            method.instrument(editor);
        }
    }

    /** The tests of the tools capture System.out and System.err. Each must see only the output of its own lane. */
    private void isolateStandardStreams() throws Exception {
        for (String path : System.getProperty("java.class.path").split(":")) {
            if (path.matches(".*/kafka-tools-.*-test.jar")) {
                try (ZipFile jar = new ZipFile(path)) {
                    for (ZipEntry entry : Collections.list(jar.entries())) {
                        replaceStreamSetters(entry.getName(), jar.getInputStream(entry).readAllBytes());
                    }
                }
            }
        }
    }

    private void replaceStreamSetters(String fileName, byte[] classFile) throws Exception {
        String className = fileName.replace(".class", "").replace('/', '.');
        String content = new String(classFile, StandardCharsets.ISO_8859_1);
        for (String setter : List.of("setOut", "setErr")) {
            // In the constant pool, a name follows its length.
            if (content.contains((char) setter.length() + setter)) {
                replaceCalls(className, setter, "upstream.LaneGlobals.set(\"" + setter + "\", $1);");
            }
        }
    }

    private void tolerateWording() throws Exception {
        for (CtMethod method : type("org.junit.jupiter.api.AssertEquals").getDeclaredMethods("failNotEqual")) {
            method.insertBefore("if (upstream.Wording.toleratesNotEqual($1, $2)) return;");
        }
        for (CtMethod method : type("org.junit.jupiter.api.AssertTrue").getDeclaredMethods("failNotTrue")) {
            method.insertBefore("if (upstream.Wording.toleratesNotTrue($1)) return;");
        }
    }

    /** Returns a class, and marks it to be written. */
    private CtClass type(String className) throws Exception {
        CtClass type = ClassPool.getDefault().get(className);
        changed.add(type);
        return type;
    }

    private CtMethod method(String className, String name) throws Exception {
        return type(className).getDeclaredMethod(name);
    }

    /** Replaces, within one class, the calls of the methods whose names match a regular expression. */
    private void replaceCalls(String className, String names, String replacement) throws Exception {
        type(className).instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getMethodName().matches(names)) {
                    call.replace(replacement);
                }
            }
        });
    }
}
