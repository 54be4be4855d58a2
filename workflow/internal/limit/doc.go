// Package limit implements the entities behind a workflow.Limit.
//
// Each key is an entity that stores the holders of its slots and the queue of waiting steps.
//
//	step ──take──> queue ──> slot <──renew, free── attempt
//	  ▲              │
//	  └── the deferred reply arrives when it is the step's turn
//
// Renewals are not stored. The entity removes a holder or a waiting step after ExpireAfter without a call from
// it, and counts that time from its own start. An attempt is canceled some time after it sent the last call
// that succeeded. Its timer starts earlier and is shorter, so the limit does not depend on clocks that agree.
//
// Only the head of the queue is written, so the cost of a write does not depend on the length of the queue. The
// rest is written when the entity stops. After a crash, those steps return and are sorted by their arrival time.
package limit
