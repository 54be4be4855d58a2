// Package persistencetest tests an event-sourced type without a cluster. A test sets up earlier
// events, sends a command, and checks the resulting events and reply.
//
//	kit := persistencetest.New(t, accounts)
//	kit.Given("a", Deposited{Amount: 10})
//	bal, err := deposit.Ask(t.Context(), kit, "a", Deposit{Amount: 5})
//	kit.Then("a", Deposited{Amount: 5})
//
// A [Kit] is a sharding.Router with an in-memory store, so you call methods as you would in a
// program.
//
// # Where to start
//
//   - [New] creates a kit for one entity type.
//   - [Kit.Given] adds past events, and [Kit.Then] checks the new ones.
//   - [Kit.State] returns an entity's stored state.
//   - [Kit.Advance] moves the clock forward and fires reminders.
//
// # Automatic checks
//
// The kit encodes and decodes all values. After each command, it loads the entity in
// multiple ways and checks that the states match. These checks detect:
//
//   - an Apply function that reads the clock
//   - a state or event that changes when it is encoded and decoded
//   - a decide, query or reply function that modifies the state
package persistencetest
