// Logs a line at INFO with each logger that the arguments name. Then reports a fault to each of Kafka's two fault
// handlers, the second of which ends the JVM.

import org.apache.kafka.server.fault.LoggingFaultHandler;
import org.apache.kafka.server.fault.ProcessTerminatingFaultHandler;
import org.slf4j.LoggerFactory;

public class LogFaults {
    public static void main(String[] loggers) {
        for (String logger : loggers) {
            LoggerFactory.getLogger(logger).info("enabled");
        }
        new LoggingFaultHandler("metadata loading", () -> {}).handleFault("first", new IllegalStateException());
        new ProcessTerminatingFaultHandler.Builder().build().handleFault("second");
    }
}
