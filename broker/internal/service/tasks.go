package service

// Go runs task in a goroutine that Close waits for. The caller must be an open connection or another task, and task
// must return once all connections have ended.
func (s *Service) Go(task func()) { s.tasks.Go(task) }
