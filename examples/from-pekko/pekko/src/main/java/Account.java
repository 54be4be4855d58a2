import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.pattern.StatusReply;
import org.apache.pekko.persistence.typed.EventAdapter;
import org.apache.pekko.persistence.typed.EventSeq;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.javadsl.CommandHandler;
import org.apache.pekko.persistence.typed.javadsl.Effect;
import org.apache.pekko.persistence.typed.javadsl.EventHandler;
import org.apache.pekko.persistence.typed.javadsl.EventSourcedBehavior;
import org.apache.pekko.persistence.typed.javadsl.RetentionCriteria;
import org.apache.pekko.serialization.jackson.JacksonMigration;

/** A bank account whose amounts are in cents. */
public final class Account extends EventSourcedBehavior<Account.Command, Account.Event, Account.State> {
  /** Marks the classes that Jackson writes to the journal. */
  public interface Stored {}

  public sealed interface Command {}
  public record Deposit(long cents, String text, ActorRef<StatusReply<Long>> replyTo) implements Command {}
  public record Withdraw(long cents, String text, ActorRef<StatusReply<Long>> replyTo) implements Command {}
  public record GetBalance(ActorRef<StatusReply<Long>> replyTo) implements Command {}

  public sealed interface Event extends Stored {}
  public record Deposited(long cents, String text) implements Event {}
  public record Withdrawn(long cents, String text) implements Event {}

  /** The bank's first release stored deposits in this form, and only accepted whole euros. */
  public record Credited(long euros, String text) implements Stored {}

  /** Version 1 of Withdrawn had "purpose" instead of "text". Version 2 has the manifest "Account$Withdrawn#2". */
  public static final class WithdrawnMigration extends JacksonMigration {
    @Override
    public int currentVersion() {
      return 2;
    }

    @Override
    public JsonNode transform(int from, JsonNode json) {
      var event = (ObjectNode) json;
      return from < 2 ? event.set("text", event.remove("purpose")) : event;
    }
  }

  public record State(long balance, long entries) implements Stored {}

  private final boolean firstRelease;

  public Account(String id, boolean firstRelease) {
    super(PersistenceId.of("Account", id));
    this.firstRelease = firstRelease;
  }

  @Override
  public State emptyState() {
    return new State(0, 0);
  }

  @Override
  public CommandHandler<Command, Event, State> commandHandler() {
    return newCommandHandlerBuilder().forAnyState()
        .onCommand(Deposit.class, c -> post(new Deposited(c.cents(), c.text()), c.replyTo()))
        .onCommand(Withdraw.class, (state, c) -> c.cents() > state.balance()
            ? Effect().reply(c.replyTo(), StatusReply.error("short-balance"))
            : post(new Withdrawn(c.cents(), c.text()), c.replyTo()))
        .onCommand(GetBalance.class, (state, c) -> Effect().reply(c.replyTo(), StatusReply.success(state.balance())))
        .build();
  }

  private Effect<Event, State> post(Event event, ActorRef<StatusReply<Long>> replyTo) {
    return Effect().persist(event).thenReply(replyTo, state -> StatusReply.success(state.balance()));
  }

  @Override
  public EventHandler<State, Event> eventHandler() {
    return (state, event) -> new State(state.balance() + amount(event), state.entries() + 1);
  }

  static long amount(Event event) {
    return event instanceof Deposited d ? d.cents() : -((Withdrawn) event).cents();
  }

  /** Busy accounts lose their early events. */
  @Override
  public RetentionCriteria retentionCriteria() {
    return RetentionCriteria.snapshotEvery(10, 2).withDeleteEventsOnSnapshot();
  }

  static Event upcast(Stored stored) {
    return stored instanceof Credited c ? new Deposited(c.euros() * 100, c.text()) : (Event) stored;
  }

  @Override
  public EventAdapter<Event, Stored> eventAdapter() {
    return new EventAdapter<>() {
      @Override
      public Stored toJournal(Event event) {
        return firstRelease && event instanceof Deposited d ? new Credited(d.cents() / 100, d.text()) : event;
      }

      @Override
      public String manifest(Event event) {
        return "";
      }

      @Override
      public EventSeq<Event> fromJournal(Stored stored, String manifest) {
        return EventSeq.single(upcast(stored));
      }
    };
  }
}
