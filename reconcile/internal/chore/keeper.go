package chore

import (
	"sync"

	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
)

// Keeper does the chores for one controller. They may run at the same time, and beside approvals and operations.
type Keeper struct {
	Fleet    *reach.Fleet
	Firmware *firmware.Keeper

	installedLogins sync.Map // by hostPool; see InstallCephLogins
}
