package usage

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

func TestRatesNeedTheSameProcessAndDevices(t *testing.T) {
	var m meter
	for i, step := range []struct {
		what       string
		run, disks int
		read       int64
		want       string
	}{
		{"first", 1, 1, 500, "NaN"}, {"second", 1, 1, 600, "10"},
		{"busy", 1, 0, 0, "NaN"}, {"after the job", 1, 1, 1000, "20"},
		{"restarted", 2, 1, 9000, "NaN"}, {"idle", 2, 1, 9000, "0"},
		{"plugged", 2, 2, 9500, "NaN"}, {"swapped", 2, 2, 100, "NaN"}, {"steady", 2, 2, 150, "5"},
	} {
		use := hypervisor.Use{Run: step.run, Disks: hypervisor.Traffic{Devices: step.disks, In: step.read}}
		if now, _ := m.update(use, time.Unix(int64(10*i), 0)); fmt.Sprint(now[DiskRead]) != step.want {
			t.Errorf("%s: %v, want %s", step.what, now[DiskRead], step.want)
		}
	}
}

func TestRingAveragesAndForgets(t *testing.T) {
	r := newRing(time.Minute, 3*time.Minute)
	for _, step := range []struct {
		second int64
		cpus   float64
		want   string
	}{
		{0, 1, "--1"}, {30, 3, "--2"}, {60, 0, "-20"}, {120, 4, "204"}, {240, 5, "4-5"}, {180, 6, "-46"},
		{9000, 7, "--7"}, {0, 8, "--8"},
	} {
		at, got := time.Unix(6000+step.second, 0), ""
		r.add(Figures{CPU: step.cpus}, at)
		for _, p := range r.history(time.Hour, at).Points {
			if p.CPUs == nil {
				got += "-"
			} else {
				got += fmt.Sprint(*p.CPUs)
			}
		}
		if got != step.want {
			t.Errorf("at %d s: %s, want %s", step.second, got, step.want)
		}
	}
	for v := 0.001; v < 1e15; v *= 1.37 {
		if got := pack(float32(v)).value(); math.Abs(got/v-1) > 0.002 {
			t.Errorf("%v is kept as %v", v, got)
		}
	}
}

func hostAt(n int) spec.Address { return spec.Address(fmt.Sprint("host.h", n)) }

func recordOf(hosts int, instances ...*state.Instance) *state.State {
	st := &state.State{Desired: &state.Desired{Spec: &spec.Spec{}}}
	for n := range hosts {
		st.Desired.Spec.Hosts = append(st.Desired.Spec.Hosts, spec.Host{Address: hostAt(n)})
	}
	st.Instances = st.Instances.Edit(func(put func(string, *state.Instance), _ func(string)) {
		for _, in := range instances {
			put(string(in.Address), in)
		}
	})
	return st
}

// TestSamplerFollowsAGuest has its domain on two hosts, with other counters on each, while a third host hangs.
func TestSamplerFollowsAGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var record atomic.Pointer[state.State]
		var calls atomic.Int32
		var down atomic.Bool
		began := time.Now()
		record.Store(recordOf(3, &state.Instance{Address: "instance.old", UUID: "u", Host: hostAt(0)}))
		s := New(func() state.State { return *record.Load() },
			func(ctx context.Context, host spec.Address) (map[string]hypervisor.Use, error) {
				calls.Add(1)
				busy := time.Hour + time.Since(began)
				switch {
				case down.Load():
					return nil, hypervisor.ErrUnreachable
				case host == hostAt(1):
					busy *= 2
				case host == hostAt(2):
					<-ctx.Done()
				}
				return map[string]hypervisor.Use{"u": {CPUTime: busy}, "foreign": {CPUTime: busy}}, ctx.Err()
			})
		go s.Run(t.Context(), 30*time.Second)
		time.Sleep(100 * time.Second)
		record.Store(recordOf(3, &state.Instance{Address: "instance.new", UUID: "u", Host: hostAt(1)}))
		time.Sleep(time.Minute)
		if _, all := s.Latest(); len(all) != 1 || all[0].Total[CPU] != 90+2*60 || calls.Load() != 2*6+1 {
			t.Errorf("%+v after %d calls", all, calls.Load())
		}
		if p := s.History("instance.new", time.Hour).Points; p[56].CPUs != nil || *p[58].CPUs != 1 || *p[59].CPUs != 2 {
			t.Errorf("history ends in %+v", p[56:])
		}
		if now := s.Current(); len(now) != 3 || *now["host.h1"].CPUs != 4 {
			t.Errorf("current: %+v", now)
		}
		down.Store(true)
		if time.Sleep(time.Minute); len(s.Current()) > 0 {
			t.Error("hosts that don't answer have current figures")
		}
		record.Store(recordOf(0))
		time.Sleep(time.Minute)
		if synctest.Wait(); len(s.guests)+len(s.hosts) > 0 {
			t.Error("what has left the record is kept")
		}
	})
}

// BenchmarkRound samples 40 guests on each host, without the driver's work.
func BenchmarkRound(b *testing.B) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc) / (1 << 20)
	}
	for _, guests := range []int{4000, 40000} {
		b.Run(fmt.Sprint(guests), func(b *testing.B) {
			var instances []*state.Instance
			answers, traffic := map[spec.Address]map[string]hypervisor.Use{}, hypervisor.Traffic{Devices: 1}
			for n := range guests {
				id, host := fmt.Sprintf("%036d", n), hostAt(n/40)
				instances = append(instances, &state.Instance{Address: spec.Address(id), UUID: id, Host: host})
				if n%40 == 0 {
					answers[host] = map[string]hypervisor.Use{}
				}
				answers[host][id] = hypervisor.Use{CPUTime: 1, IsResident: true, Disks: traffic, NICs: traffic}
			}
			st := recordOf(guests/40, instances...)
			before := heap()
			s := New(func() state.State { return *st },
				func(_ context.Context, a spec.Address) (map[string]hypervisor.Use, error) { return answers[a], nil })
			for b.Loop() {
				for _, h := range s.beginRound() {
					s.sample(b.Context(), h)
				}
			}
			b.ReportMetric(heap()-before, "MiB-kept")
			runtime.KeepAlive(s)
		})
	}
}
