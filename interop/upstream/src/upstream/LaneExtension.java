package upstream;

import java.lang.reflect.Method;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/** The JUnit extension of all tests. It leaves out the other layouts, and tells the lane when the body of a test is over. */
public final class LaneExtension implements InvocationInterceptor, ExecutionCondition {
    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        // Patch adds the layout to the display name.
        boolean otherLayout = context.getDisplayName().matches(".* layout=(?!" + Options.LAYOUT + ").*");
        return otherLayout ? ConditionEvaluationResult.disabled("another layout") : ConditionEvaluationResult.enabled("");
    }

    @Override
    public void interceptTestTemplateMethod(Invocation<Void> body, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        try {
            body.proceed();
        } finally {
            Lane.current().ending = true;
        }
    }
}
