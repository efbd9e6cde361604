package state

import (
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/filltest"
)

// notDue matches the times of the record from which nothing becomes due.
var notDue = regexp.MustCompile(`^(` + strings.Join([]string{
	// These only say when something happened.
	`ClockJump|ConfigBlocks\.Since|Enrolled\..*|History\.At|Plans\..*|Restoration\.AsOf|Trash\.(Purged|Object)\..*`,
	`Backups\.Hold\.Since|Hosts\.(FenceChecks\.Since|Fencing\.Steps\.At)|JoinTokens\.Used|Tokens\.Keys\.Created`,
	`.*\.(Revoked|Fault\.At|RecordedStop\.At)|StoppedDisks\.At|.*\.LastUse`,
	// These would lock everybody out, if the clock that goes back is wrong.
	`Tokens\.(Created|Expires)`,
	// No leader's clock has given these.
	`.*\.Committed|RevokedCertificates\.Expires`,
	// These are copies, which the record dates anew or drops.
	`Operations\.(Backup\..*|Build\..*|Move\..*|Snapshot\.At|Volume\.CreatedAt|DataAt)|(Shelved\.Instance|Trash\.Was)\.Kept\.At`,
	`Sessions\..*`,
}, "|") + `)$`)

// visitTimes calls visit with each time that can be reached from v, and the type and field that hold it.
func visitTimes(v reflect.Value, name string, visit func(name string, at reflect.Value)) {
	switch {
	case v.Type() == reflect.TypeFor[time.Time]():
		visit(name, v)
	case strings.HasPrefix(v.Type().Name(), "Map["):
		for _, value := range v.MethodByName("All").Call(nil)[0].Seq2() {
			visitTimes(value, name, visit)
		}
	case v.Kind() == reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() {
				visitTimes(value, name+"."+f.Name, visit)
			}
		}
	case v.Kind() == reflect.Pointer && !v.IsNil():
		visitTimes(v.Elem(), name, visit)
	case v.Kind() == reflect.Slice:
		for _, value := range v.Seq2() {
			visitTimes(value, name, visit)
		}
	}
}

// TestNoDueDateStaysInTheFuture also fails for a new field with a time, until it is clamped or listed in notDue.
func TestNoDueDateStaysInTheFuture(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	jumped := transition{State: State{Level: Level, Time: now}}
	record := reflect.ValueOf(&jumped.State).Elem()
	for f, value := range record.Fields() {
		if !f.IsExported() || f.Name == "Desired" || f.Name == "Time" {
			continue
		} else if with := value.MethodByName("With"); with.IsValid() {
			entry := reflect.New(with.Type().In(1))
			filltest.Fill(entry.Interface())
			value.Set(with.Call([]reflect.Value{reflect.ValueOf("key"), entry.Elem()})[0])
		} else if value.Kind() == reflect.Pointer {
			filltest.Fill(value.Addr().Interface())
		}
		visitTimes(value, f.Name, func(_ string, at reflect.Value) { at.Set(reflect.ValueOf(now.AddDate(1, 0, 0))) })
	}
	before := jumped.State
	jumped.clampFutureTimes()
	for f, value := range record.Fields() {
		if f.IsExported() {
			visitTimes(value, f.Name, func(name string, at reflect.Value) {
				if at.Interface().(time.Time).After(now) && !notDue.MatchString(name) {
					t.Errorf("%s stays in the future", name)
				}
			})
		}
	}
	before.Time = now.AddDate(1, 0, 0)
	visitTimes(reflect.ValueOf(before), "", func(name string, at reflect.Value) {
		if !at.Interface().(time.Time).After(now) {
			t.Errorf("%s has changed in the earlier version of the record", name)
		}
	})
}

func TestRisingLevelMendsAnEarlierJump(t *testing.T) {
	m := machineWithSpec(t, fleet(1, 2))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDrift}})
	right := m.now
	m.now = right.AddDate(1, 0, 0)
	m.take(nil, createOp("1", web0, h0))
	m.run("1")
	m.now = right
	m.must(Command{Cancel: &Cancel{}})
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelFailover}})
	if in, _ := m.st.Instances.Get(string(web0)); in.CreatedAt.After(m.now) {
		t.Errorf("it is %s, and the guest was created on %s", m.now, in.CreatedAt)
	}
}
