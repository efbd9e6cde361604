package spec

import "time"

// ResizeEnd is the outcome of a resize that needs confirmation.
type ResizeEnd string

// ConfirmResize keeps the new size. RevertResize restores the instance as it was before the resize.
const (
	ConfirmResize ResizeEnd = "confirm"
	RevertResize  ResizeEnd = "revert"
)

// Confirmation selects whether a user must confirm a resize.
type Confirmation string

// ConfirmAuto needs no confirmation. ConfirmManual keeps copies of the old disks until a user confirms or reverts the
// resize.
const (
	ConfirmAuto   Confirmation = "auto"
	ConfirmManual Confirmation = "manual"
)

// Resize configures whether, and for how long, a resize can be reverted.
type Resize struct {
	Confirm  Confirmation  `json:"confirm"`
	Window   time.Duration `json:"window"`
	OnExpiry ResizeEnd     `json:"on_expiry"` // the outcome if Window passes without a decision
}

// DefaultResizeWindow is the default time that a user has to confirm or revert a resize.
const DefaultResizeWindow = 24 * time.Hour

// KeepsOld reports whether a resize keeps copies of the instance's old disks.
func (in *Instance) KeepsOld() bool { return in.Resize != nil && in.Resize.Confirm == ConfirmManual }
