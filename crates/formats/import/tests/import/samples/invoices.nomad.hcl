variable "release" {
  type    = string
  default = "4.2.1"
}

job "send-invoices" {
  datacenters = ["fra1"]
  namespace   = "billing"
  type        = "batch"
  priority    = 70

  periodic {
    crons            = ["30 6 * * MON-FRI", "0 18 L * *"]
    time_zone        = "Europe/Berlin"
    prohibit_overlap = true
  }

  constraint {
    attribute = "${meta.role}"
    value     = "billing"
  }

  meta {
    sender = "invoices@example.com"
  }

  group "invoices" {
    restart {
      attempts = 2
      delay    = "1m"
      mode     = "fail"
    }

    reschedule {
      attempts  = 0
      unlimited = false
    }

    task "send" {
      driver       = "raw_exec"
      user         = "mail"
      kill_timeout = "45s"

      config {
        command = "/opt/billing/${var.release}/bin/invoices"
        args    = ["send", "--from", "${NOMAD_META_sender}"]
      }

      env {
        LOG_LEVEL = "info" // debug shows addresses
      }

      resources {
        cpu    = 500
        memory = 256
      }
    }
  }
}
