package lang

import (
	"time"

	"github.com/novaplan/novaplan/spec"
)

var resizeTable = newBodyTable("resize block",
	enumField("confirm", []spec.Confirmation{spec.ConfirmAuto, spec.ConfirmManual}, nil,
		func(r *spec.Resize) *spec.Confirmation { return &r.Confirm }).
		withDefaultDoc(`"auto"`).
		withDoc("manual: copies of its disks are kept as they were until novaplan confirm or novaplan revert"),
	durationField("window", func(r *spec.Resize) *time.Duration { return &r.Window }).
		withDefaultDoc(`"24h"`).withDoc("how long they are kept without a word"),
	enumField("on_expiry", []spec.ResizeEnd{spec.ConfirmResize, spec.RevertResize}, nil,
		func(r *spec.Resize) *spec.ResizeEnd { return &r.OnExpiry }).
		withDefaultDoc(`"confirm"`).withDoc("what is done then"),
)

func newResize() spec.Resize {
	return spec.Resize{Confirm: spec.ConfirmAuto, Window: spec.DefaultResizeWindow, OnExpiry: spec.ConfirmResize}
}
