package hypervisor

import "context"

// TPMs reaches the state of emulated TPMs; see Domain.TPM. A host creates it at a guest's first start,
// and a live migration copies it. It outlives the domain, so a host that a guest has left keeps an outdated one.
//
// ReadTPM and SwapTPM keep the unanswered part of an earlier SwapTPM from taking effect afterwards.
type TPMs interface {
	// ReadTPM returns the state of a guest's TPM of a version, which is empty if the host has none.
	ReadTPM(ctx context.Context, uuid, version string) ([]byte, error)
	// SwapTPM replaces the state, or deletes it if next is empty. It returns ErrState if the state is not old, or the
	// guest is active. After any other error the state may be incomplete.
	SwapTPM(ctx context.Context, uuid, version string, old, next []byte) error
	// ReadVariables returns the content of a Domain.NVRAM, which is empty if there is no such file. It leaves nothing
	// behind on the host.
	ReadVariables(ctx context.Context, file string) ([]byte, error)
	// FenceVariables keeps an unanswered DeleteVolume of a Domain.NVRAM from taking effect afterwards. That file has
	// the same name at every stay of a guest on a host, so this call precedes each arrival.
	FenceVariables(ctx context.Context, file string) error
}

// TPMStaysBehind returns the obstacle of a guest with an emulated TPM whose state isn't copied.
func TPMStaysBehind() Obstacle {
	return Obstacle{
		Prevents: CanMoveCold, Why: "the state of its TPM travels only in a live migration", Cure: "move it while it runs",
	}
}
