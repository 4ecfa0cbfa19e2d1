package redis

import (
	"highlander/internal/driver"
	"highlander/internal/driver/storedriver"
)

func init() { driver.Register(driver.Redis, storedriver.Func(Open)) }
