package upstream;

import java.lang.reflect.InvocationHandler;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javassist.util.proxy.Proxy;
import javassist.util.proxy.ProxyFactory;
import org.objenesis.ObjenesisHelper;

/** Makes stand-ins for the objects inside a broker, without calling their constructors. */
final class Stubs {
    /** The answer to a call that the adapter does not support. It makes the case "internal". */
    static final Object UNSUPPORTED = new Object();

    private static final Map<Class<?>, Class<?>> PROXY_CLASSES = new ConcurrentHashMap<>();

    /** Answers the calls of a stub by the name of the method. */
    interface Answers {
        Object answer(String method, Object[] args) throws Exception;
    }

    private Stubs() {}

    static <T> T stub(Node node, Class<T> type, Answers answers) {
        return proxy(type, (self, method, args) ->
            supported(node, answers.answer(method.getName(), args), type.getSimpleName() + "." + method.getName()));
    }

    /** Returns the answer to a call, or throws if it is UNSUPPORTED. */
    static Object supported(Node node, Object answer, String call) {
        if (answer == UNSUPPORTED) {
            throw unsupported(node, call);
        }
        return answer;
    }

    static UnsupportedOperationException unsupported(Node node, String call) {
        node.lane.notes.add(Notes.Kind.INTERNAL, call);
        return new UnsupportedOperationException("adapter: " + call);
    }

    static <T> T proxy(Class<T> type, InvocationHandler handler) {
        Object instance = ObjenesisHelper.newInstance(PROXY_CLASSES.computeIfAbsent(type, Stubs::proxyClass));
        ((Proxy) instance).setHandler((self, method, proceed, args) ->
            method.getName().equals("toString") ? type.getName() : handler.invoke(self, method, args));
        return type.cast(instance);
    }

    private static Class<?> proxyClass(Class<?> type) {
        ProxyFactory factory = new ProxyFactory();
        if (type.isInterface()) {
            factory.setInterfaces(new Class<?>[] {type});
        } else {
            factory.setSuperclass(type);
        }
        // Scala computes default arguments in methods, which must keep their code.
        factory.setFilter(method -> method.getDeclaringClass() != Object.class && !method.getName().contains("$default$"));
        return factory.createClass();
    }
}
