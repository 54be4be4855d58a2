import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.CompletionException;
import org.apache.pekko.actor.ActorSystem;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.actor.typed.javadsl.Adapter;
import org.apache.pekko.actor.typed.javadsl.AskPattern;
import org.apache.pekko.japi.function.Function;
import org.apache.pekko.pattern.StatusReply;
import org.apache.pekko.persistence.jdbc.query.javadsl.JdbcReadJournal;
import org.apache.pekko.persistence.jdbc.testkit.javadsl.SchemaUtils;
import org.apache.pekko.persistence.query.PersistenceQuery;
import org.apache.pekko.stream.javadsl.Sink;

/**
 * Sends random commands to accounts, and writes each account's balance, address and statement to a JSON file. The arguments
 * are the number of accounts, the number of commands and the file. Another run continues the same accounts.
 * PGHOST, PGPORT, PGDATABASE, PGUSER and PGPASSWORD select the database.
 */
public final class Bank {
  public record Line(long seq, String time, long cents, String text) {}
  public record Report(long balance, String address, List<Line> lines) {}

  private static final List<String> TEXTS = List.of("salary", "rent", "Café \"Zürich\"", "<refund> & fee", "寿司 🍣", "");

  private final ActorSystem system = ActorSystem.create("bank");
  private final Random random = new Random(1);

  public static void main(String[] args) throws Exception {
    var bank = new Bank();
    try {
      SchemaUtils.createIfNotExists(bank.system).toCompletableFuture().join();
      var reports = bank.run(Integer.parseInt(args[0]), Integer.parseInt(args[1]));
      Files.writeString(Path.of(args[2]), new ObjectMapper().writerWithDefaultPrettyPrinter().writeValueAsString(reports) + "\n");
    } finally {
      bank.system.terminate();
    }
  }

  private TreeMap<String, Report> run(int accounts, int commands) {
    var reports = new TreeMap<String, Report>();
    for (int n = 0; n < accounts; n++) {
      // The first account gets half of the commands, the second a sixth, and so on.
      String id = "a" + n;
      int count = Math.max(1, commands / ((n + 1) * (n + 2)));
      operate(id, true, count / 3);
      reports.put(id, new Report(operate(id, false, count - count / 3), move(id, commands + " Harbor Street"), List.of()));
    }

    var journal = PersistenceQuery.get(system).getReadJournalFor(JdbcReadJournal.class, JdbcReadJournal.Identifier());
    reports.replaceAll((id, report) -> new Report(report.balance(), report.address(), journal
        .currentEventsByPersistenceId("Account|" + id, 0, Long.MAX_VALUE)
        .map(e -> line(e.sequenceNr(), e.timestamp(), Account.upcast((Account.Stored) e.event())))
        .runWith(Sink.seq(), system).toCompletableFuture().join()));
    return reports;
  }

  private static Line line(long seq, long millis, Account.Event event) {
    String text = event instanceof Account.Deposited d ? d.text() : ((Account.Withdrawn) event).text();
    return new Line(seq, Instant.ofEpochMilli(millis).toString(), Account.amount(event), text);
  }

  /** Recovers an account, sends it commands, and returns its balance. */
  private long operate(String id, boolean firstRelease, int commands) {
    ActorRef<Account.Command> account = Adapter.spawnAnonymous(system, new Account(id, firstRelease));
    for (int i = 0; i < commands; i++) {
      long cents = firstRelease ? 100 * (1 + random.nextInt(500)) : 1 + random.nextInt(50_000);
      String text = TEXTS.get(random.nextInt(TEXTS.size()));
      boolean deposits = random.nextInt(5) < 3;
      try {
        ask(account, replyTo -> deposits ? new Account.Deposit(cents, text, replyTo) : new Account.Withdraw(cents, text, replyTo));
      } catch (CompletionException e) {
        if (!(e.getCause() instanceof StatusReply.ErrorMessage)) {
          throw e;
        }
      }
    }

    long balance = ask(account, Account.GetBalance::new);
    system.stop(Adapter.toClassic(account));
    return balance;
  }

  /** Changes the address of an account's holder, and returns the stored one. */
  private String move(String id, String address) {
    ActorRef<Customer.Move> customer = Adapter.spawnAnonymous(system, new Customer(id));
    Customer.State state = AskPattern.<Customer.Move, Customer.State>ask(
        customer, replyTo -> new Customer.Move(address, replyTo), Duration.ofMinutes(1), Adapter.toTyped(system).scheduler())
        .toCompletableFuture().join();
    system.stop(Adapter.toClassic(customer));
    return state.address();
  }

  private long ask(ActorRef<Account.Command> account, Function<ActorRef<StatusReply<Long>>, Account.Command> command) {
    return AskPattern.askWithStatus(account, command, Duration.ofMinutes(1), Adapter.toTyped(system).scheduler())
        .toCompletableFuture().join();
  }
}
