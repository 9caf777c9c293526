/* proto/base/preempted.h - did the kernel run something else on a thread's core during a period? */
#pragma once

enum preempted { PREEMPTED_NO, PREEMPTED_YES, PREEMPTED_UNKNOWN };
