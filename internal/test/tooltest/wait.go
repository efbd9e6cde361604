package tooltest

import "time"

// Until calls isDone, with a pause between two calls, until it returns true or patience is over. It returns the last
// result. Choose a longer pause if a call starts a process, so that the awaited work gets the processor.
func Until(pause, patience time.Duration, isDone func() bool) bool {
	for end := time.Now().Add(patience); !isDone(); time.Sleep(pause) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// Retry is Until for a function that can say what is still missing. It returns the last error.
func Retry(pause, patience time.Duration, try func() error) (err error) {
	Until(pause, patience, func() bool {
		err = try()
		return err == nil
	})
	return err
}
