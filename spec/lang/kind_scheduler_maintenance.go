package lang

import (
	"time"

	"github.com/novaplan/novaplan/spec"
)

var surviveTable = (&table[spec.Survive]{
	kindName: "survive",
	fields: []field[spec.Survive]{
		enumField("loss", []spec.LossUnit{spec.LoseHost, spec.LoseZone}, nil,
			func(s *spec.Survive) *spec.LossUnit { return &s.Loss }).
			withDefaultDoc(`"host"`).withDoc("what the fleet must be able to lose, any one at a time"),
		enumField("on_failure", []string{"warn", "block"}, nil, func(s *spec.Survive) *string { return &s.OnFailure }).
			withDefaultDoc(`"warn"`).withDoc("whether a failure is a warning, or stops the plan from being applied"),
	},
}).build("survive block")

func newSurvive() spec.Survive { return spec.Survive{Loss: spec.LoseHost} }

var rebalanceTable = (&table[spec.Rebalance]{
	kindName: "rebalance",
	fields: []field[spec.Rebalance]{
		intField("max_moves", 1, 1000, func(r *spec.Rebalance) *int { return &r.MaxMoves }).
			withDefaultDoc("2").withDoc("limit on the migrations of one round"),
		durationField("interval", func(r *spec.Rebalance) *time.Duration { return &r.Interval }).
			withCheck(func(a *arg, r *spec.Rebalance) {
				if r.Interval < time.Minute || r.Interval > 24*time.Hour {
					a.invalid("interval is from 1m to 24h, this is %s.", r.Interval)
				}
			}).withDefaultDoc(`"1h"`).withDoc("time between rounds"),
		enumField("strategy", []spec.Strategy{spec.Spread, spec.Pack}, nil,
			func(r *spec.Rebalance) *spec.Strategy { return &r.Strategy }).
			withDefaultDoc(`"spread"`).withDoc("whether hosts are evened out, or emptied"),
		enumField("by", []spec.Measure{spec.ByPromise, spec.ByLoad}, nil,
			func(r *spec.Rebalance) *spec.Measure { return &r.By }).
			withDefaultDoc(`"promised"`).withDoc("whether guests count with their flavor, or with what they use"),
	},
}).build("rebalance block")

func newRebalance() spec.Rebalance { return spec.Rebalance{MaxMoves: 2} }
