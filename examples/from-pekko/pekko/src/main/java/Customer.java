import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.state.javadsl.CommandHandler;
import org.apache.pekko.persistence.typed.state.javadsl.DurableStateBehavior;

/** The holder of an account. Its state is stored in the table durable_state. */
public final class Customer extends DurableStateBehavior<Customer.Move, Customer.State> {
  public record Move(String address, ActorRef<State> replyTo) {}
  public record State(String address) implements Account.Stored {}

  public Customer(String id) {
    super(PersistenceId.of("Customer", id));
  }

  @Override
  public State emptyState() {
    return new State("");
  }

  @Override
  public CommandHandler<Move, State> commandHandler() {
    return (state, c) -> Effect().persist(new State(c.address())).thenReply(c.replyTo(), stored -> stored);
  }
}
