package journal

// Witness is implemented by a store that can prove that a node's process has exited. With
// this proof, a new node can take over without waiting for a timeout. Each process holds a
// lock that the kernel releases only when the process exits.
type Witness interface {
	// Attest acquires the lock and holds it until this process exits. It returns the lock's
	// name, which another process can later pass to Ended. It returns "" if the store
	// cannot provide proof for this process.
	Attest() (lock string)
	// Ended reports whether every process that held the named lock has exited. Ended
	// returns false if it cannot check the lock, so false does not prove that a process is
	// still running.
	Ended(lock string) bool
}
