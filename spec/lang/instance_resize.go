package lang

import (
	"time"

	"github.com/novaplan/novaplan/spec"
)

var resizeTable = newBodyTable("resize block",
	enumField("confirm", []spec.Confirmation{spec.ConfirmAuto, spec.ConfirmManual}, nil,
		func(r *spec.Resize) *spec.Confirmation { return &r.Confirm }).
		withDefaultDoc(`"auto"`).
		withDoc("manual keeps copies of the disks until `novaplan confirm` or `novaplan revert`"),
	durationField("window", func(r *spec.Resize) *time.Duration { return &r.Window }).
		withDefaultDoc(`"24h"`).withDoc("how long to wait for either command"),
	enumField("on_expiry", []spec.ResizeEnd{spec.ConfirmResize, spec.RevertResize}, nil,
		func(r *spec.Resize) *spec.ResizeEnd { return &r.OnExpiry }).
		withDefaultDoc(`"confirm"`).withDoc("action when the window expires"),
)

func newResize() spec.Resize {
	return spec.Resize{Confirm: spec.ConfirmAuto, Window: spec.DefaultResizeWindow, OnExpiry: spec.ConfirmResize}
}
