/** Does what its argument names. */
public class Probe {
    public static void main(String[] args) throws Exception {
        Runtime runtime = Runtime.getRuntime();
        switch (args[0]) {
            case "limits" -> System.out.printf("%d MB, %d CPUs%n", runtime.maxMemory() >> 20, runtime.availableProcessors());
            case "spawn" -> System.out.println(new ProcessBuilder("sh", "-c", "echo child; exit 3").inheritIO().start().waitFor());
            case "wait" -> {
                runtime.addShutdownHook(new Thread(() -> System.out.println("stopped")));
                System.out.println("ready");
                Thread.sleep(Long.MAX_VALUE);
            }
            case "churn" -> { // keeps 60 MB alive, and replaces a quarter of it until it has allocated 1 GB
                byte[][] live = new byte[960][];
                for (int i = 0; i < 17_000; i++) {
                    live[i < live.length ? i : i % (live.length / 4)] = new byte[64 << 10];
                }
                System.out.println("finished");
            }
            default -> throw new IllegalArgumentException(args[0]);
        }
    }
}
