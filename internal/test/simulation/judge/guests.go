package judge

import "slices"

// domain is a Domain with the time at which its guest was last started.
type domain struct {
	Domain
	since Time
}

func (j *Judge) takeDomains() {
	changed := j.event.Domains
	before := make([]domain, len(changed))
	for i, d := range changed {
		if was := j.domains[d.Key()]; was != nil {
			before[i] = *was
		}
	}
	for i, d := range changed { // A live migration hands a guest over within one event.
		for k, source := range changed {
			if source.UUID == d.UUID && before[k].executes() && !source.executes() && d.executes() && !before[i].executes() {
				before[i], before[k] = before[k], before[i]
			}
		}
	}
	for i, d := range changed {
		is := &domain{d, before[i].since}
		if !before[i].executes() {
			is.since = j.event.At
		}
		j.domains[d.Key()] = is
		if d.Power == Gone {
			delete(j.domains, d.Key())
		}
	}
	for i := range changed {
		was, is := &before[i], &changed[i]
		if is.executes() && (!was.executes() || was.Host != is.Host) {
			j.Counts[Starts]++
		}
		j.judgePlace(is)
		j.judgeDisturbance(was, is)
		j.judgeFirmware(is)
	}
}

// judgePlace is the rule OnePlace: a guest executes on one host, and an address or a disk has one guest.
func (j *Judge) judgePlace(d *Domain) {
	for key, other := range j.domains {
		if !d.executes() || !other.executes() || key == d.Key() {
			continue
		}
		if d.UUID == other.UUID || d.Address != "" && d.Address == other.Address {
			j.failf(OnePlace, "%s runs beside %s", d, other)
		} else if i := slices.IndexFunc(d.Disks, other.has); i >= 0 {
			j.failf(OnePlace, "%s and %s both have the disk %s", d, other, d.Disks[i].ID)
		}
	}
}

func (d *Domain) has(disk Disk) bool {
	return slices.ContainsFunc(d.Disks, func(own Disk) bool { return own.ID == disk.ID })
}

// judgeDisturbance is the rule NoSurprise: a call disturbs a guest only if it was sent under a consent that says so.
func (j *Judge) judgeDisturbance(was *domain, is *Domain) {
	if !was.executes() || j.event.Member == "" {
		return
	}
	require := func(what string, says func(*consent) bool) {
		if !j.wasSentWith(was.UUID, says) {
			j.failf(NoSurprise, "%s %s, and no plan says so", was, what)
		}
	}
	interrupts := func(c *consent) bool { return c.Interrupts || c.InterruptsFrom > 0 && c.InterruptsFrom <= was.since }
	switch {
	case was.IsEnding && !is.executes(): // The press of its power button was judged, however long ago.
	case !is.executes(), is.IsEnding && !was.IsEnding:
		j.Counts[Interruptions]++
		require("is stopped", interrupts)
	case is.Boots != was.Boots:
		j.Counts[Interruptions]++
		require("is restarted", interrupts)
	case is.Power == Paused && was.Power == Running:
		j.Counts[Interruptions]++
		require("is paused", func(c *consent) bool { return c.Pauses || interrupts(c) })
	}
	if is.executes() && is.Host != was.Host {
		j.Counts[Moves]++
		require("is moved to "+is.Host, func(c *consent) bool { return c.Moves })
	}
	for _, d := range was.Disks {
		if is.executes() && !is.has(d) {
			require("loses the disk "+string(d.ID), func(c *consent) bool { return slices.Contains(c.Detaches, d.ID) })
		}
	}
}
