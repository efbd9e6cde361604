// Package oneoff plans one-off commands (plan.Ask) such as reboot and migrate. [Answer] handles a command for an
// existing instance; [Finish] handles those for other objects and refuses those that matched nothing.
package oneoff
